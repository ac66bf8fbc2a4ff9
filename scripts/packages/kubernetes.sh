#!/usr/bin/env bash
# Has a real API server judge the manifests: every field, and the pods by the standard "restricted".
# No pod of theirs runs; containers.sh does that. Then volumes.sh installs the CSI driver. Called by run.sh.
# shellcheck disable=SC2154 # run.sh exports them
set -euo pipefail
# shellcheck source=scripts/packages/lib.sh
. scripts/packages/lib.sh
can "the judgement of the manifests" root kube-apiserver kubectl etcd openssl unshare ip || exit 0
isolate

step "start an API server"
mkdir /run/kube
openssl ecparam -name prime256v1 -genkey -noout -out /run/kube/key.pem
echo 'token,admin,1,system:masters' >/run/kube/tokens
trap '(($? == 0)) || tail -n 15 /run/kube/*.log' EXIT
etcd --data-dir /run/kube/etcd >/run/kube/etcd.log 2>&1 &
kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir /run/kube --token-auth-file /run/kube/tokens --advertise-address 10.0.0.1 \
  --authorization-mode RBAC --allow-privileged \
  --service-cluster-ip-range 10.1.0.0/24 --service-account-issuer https://kubernetes.default.svc \
  --service-account-key-file /run/kube/key.pem --service-account-signing-key-file /run/kube/key.pem >/run/kube/apiserver.log 2>&1 &
export HOME=/run/kube KUBECONFIG=/run/kube/config
install -m 600 /dev/stdin "$KUBECONFIG" <<EOF
apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: "https://127.0.0.1:6443", insecure-skip-tls-verify: true}}]
users: [{name: test, user: {token: token}}]
EOF
await kubectl get --raw /readyz

step "apply"
kubectl apply -f packaging/kubernetes/namespace.yaml
kubectl apply --validate=strict --warnings-as-errors -k packaging/kubernetes
if can "the judgement of the Helm chart" helm; then
  helm template store packaging/helm --namespace dfs | kubectl apply --validate=strict --warnings-as-errors --namespace dfs -f -
fi
scripts/packages/volumes.sh
