#!/usr/bin/env bash
# What the node goes through while SQLite writes to a ReadWriteOnce volume, in the Deployment db. The arguments choose
# among the steps at the end. Each but the last leaves the node as it found it. Called by cluster.sh.
# shellcheck disable=SC2154,SC2016 # run.sh exports them; for the shell of the guest
set -euo pipefail
shopt -s inherit_errexit
# shellcheck source=scripts/packages/lib.sh
. scripts/packages/lib.sh
# shellcheck source=scripts/guest/machine.sh
. scripts/guest/machine.sh
# shellcheck source=scripts/kubelet/databases.sh
. scripts/kubelet/databases.sh
# shellcheck source=/dev/null
. /run/processes
# shellcheck source=/dev/null
. "$work/outside/env"

manual=docs/kubernetes-volumes.md patience=900 pause=2

kubectl() { timeout "$patience" kubectl "$@"; }

# follow PAGE WORDS [SED] runs the block of commands that has the words, where a reader would have the charts.
follow() {
  mkdir -p "$work/reader"
  ln -sfn "$PWD/packaging" "$work/reader/packaging"
  block "$1" "$2" | sed "${3:-}" >"$work/commands"
  env -C "$work/reader" timeout "$patience" bash -e "$work/commands" >"$work/said" 2>&1 || fail "$(cat "$work/commands" "$work/said")"
}

# prints TEXT COMMAND... tells whether the output has the text.
prints() { [[ $("${@:2}") == *"$1"* ]]; }

# undisturbed COMMAND... fails if db is replaced or restarted, or stops writing.
undisturbed() {
  local before
  before=$(containers_of db)
  "$@"
  await_rows db
  [[ $(containers_of db) == "$before" ]] || fail "db was '$before', and is '$(containers_of db)'"
}

# saves COMMAND... fails unless the pod of db, which that stops, saves its last row.
saves() {
  local before
  before=$(stops db)
  "$@"
  (($(stops db) == before + 1)) || fail "the pod has not saved its last row"
}

has_no_mounts_of() { there "! grep -F 'dfs:$1 ' /proc/mounts"; }
is_restarted() { [[ $(containers_of db) != "$1" ]]; }
lease_of() { dfs lock ls --json "$1" | jq '.locks[] | select(.deep).token'; }

install_driver() {
  step "install the driver as the manual says"
  await kubectl wait --for=condition=Ready node/guest
  helm status dfs-csi -n dfs-csi >/dev/null 2>&1 || follow $manual 'helm install'
  deploy db ReadWriteOnce wal 1
  await_rows db
}

test_examples() {
  local dir example
  step "the manual's examples: two pods share a file, a class with options, and a bucket"
  dfs mkdir -p /s3/photos
  dfs put --quiet --overwrite "$manual" /s3/photos/page >/dev/null
  follow $manual 'read:/s3/photos'
  for example in 'name: writer' 'name: dfs-logs' 'volumeHandle: photos'; do block $manual "$example" | kubectl apply -f - >/dev/null; done
  kubectl apply -f - >/dev/null <<END
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: logs}
spec: {storageClassName: dfs-logs, accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: copier}
spec:
  restartPolicy: Never
  securityContext: {runAsUser: 1000, fsGroup: 2000}
  containers:
    - name: main
      image: busybox:1.37
      command: [sh, -ec, "if touch /photos/new; then exit 1; fi; cat /photos/page > /logs/page"]
      volumeMounts: [{name: photos, mountPath: /photos}, {name: logs, mountPath: /logs}]
  volumes: [{name: photos, persistentVolumeClaim: {claimName: photos}}, {name: logs, persistentVolumeClaim: {claimName: logs}}]
END
  await prints UTC kubectl logs reader
  await kubectl wait --for=jsonpath='{.status.phase}'=Succeeded pod/copier
  dir=$(directory_of logs)
  dfs cat "$dir/page" | cmp - $manual
  kubectl delete --grace-period 1 pod/{writer,reader,copier} pvc/{shared,logs,photos} pv/photos >/dev/null
  await prints "$dir" dfs trash ls --all
  await has_no_mounts_of "$dir"
  await has_no_mounts_of /s3/photos
}

test_shared() {
  local pod
  step "two pods with an fsGroup write to one database on a ReadWriteMany volume, which is expanded"
  deploy pair ReadWriteMany delete 2
  await_rows pair 2
  read -r pod _ <<<"$(containers_of pair)"
  prints $'2777 2000\n644 2000' kubectl exec "$pod" -- stat -c '%a %g' /data /data/db || fail "the volume is not the fsGroup's"
  kubectl patch pvc pair -p '{"spec": {"resources": {"requests": {"storage": "3Gi"}}}}' >/dev/null
  await kubectl wait --for=jsonpath='{.status.capacity.storage}'=3Gi pvc/pair
  await prints " $((3 << 20)) " kubectl exec "$pod" -- df -k /data
  await_rows pair 2
  kubectl delete --cascade=foreground deployment/pair >/dev/null
  verify pair
  (($(stops pair) == 2)) || fail "not both pods have saved their last row"
  kubectl delete pvc/pair >/dev/null
}

restart_kubelet() {
  there 'systemctl restart kubelet'
  await there 'journalctl --quiet --grep "Register new plugin" _SYSTEMD_INVOCATION_ID="$(systemctl show -P InvocationID kubelet)"'
  await kubectl -n dfs-csi logs --tail 1 daemonset/dfs-csi-mounter
}

test_kubelet() {
  step "a restart of the kubelet"
  undisturbed restart_kubelet
}

mounter_image() { kubectl -n dfs-csi get pods -l app.kubernetes.io/component=mounter -o jsonpath='{.items[0].spec.containers[0].image}'; }

test_upgrade() {
  local tag=next
  step "an upgrade of the chart to a new image"
  if prints :next mounter_image; then tag=$version; fi
  undisturbed follow $manual 'helm upgrade' "s/VERSION/$tag/"
  step "a drain, and a new mounter"
  saves follow $manual 'kubectl drain' 's/NODE/guest/'
  await_rows db
  prints ":$tag" mounter_image || fail "the mounter has the image $(mounter_image)"
}

# dies WORDS kills the process of the node whose command line begins so.
dies() {
  local before
  before=$(containers_of db)
  there "kill -KILL \$(pgrep --full '^$1 ')"
  await is_restarted "$before"
  await_rows db
}

test_death() {
  step "the death of a mount"
  dies '/usr/bin/dfs mount'
  verify db
  step "the death of the mounter"
  dies '/usr/bin/dfs-csi mounter'
}

is_fenced() { there "grep -q '\"fenced\":true' /var/lib/dfs-csi/*/mount.json"; }

# replace_fenced COMMAND... releases the lease of db, runs the command, and deletes the pod.
replace_fenced() {
  local pod
  read -r pod _ <<<"$(containers_of db)"
  dfs lock release "$(lease_of "$(directory_of db)")" >/dev/null
  await is_fenced
  "$@"
  kubectl delete pod "$pod" >/dev/null
  await_rows db
}

test_fence() {
  step "a pod is replaced after its node has lost the lease"
  replace_fenced true
  verify db
  step "the same, but the kubelet restarts in between"
  replace_fenced restart_kubelet
}

test_reboot() {
  step "a reboot without a drain, in which systemd stops all containers at once"
  saves reboot_guest
  await_rows db
}

test_shutdown() {
  local pod
  step "a reboot without a drain, in which the kubelet stops the pods"
  read -r pod _ <<<"$(containers_of db)"
  await there 'systemd-inhibit --list | grep kubelet'
  saves reboot_with 'systemctl reboot'
  await_rows db
  ! prints "$pod" containers_of db || fail "the kubelet has not ended $pod"
}

test_cut() {
  step "a power cut of the node and the server"
  # containerd does not flush its records of a new pod's network, and cannot start that pod again if they are empty.
  there 'sync --file-system /var/lib'
  cut_power
  # shellcheck disable=SC2119 # it needs no flags
  start_outside
  power_on
  await_rows db
}

# publish_names gives the DNS server the names of the pods of headless services, as long as this script runs.
publish_names() {
  local names before=""
  while kill -0 $$ 2>/dev/null; do
    names=$(curl -fsS --cacert "$HOME/cert.pem" -H 'Authorization: Bearer token' https://10.8.0.1/apis/discovery.k8s.io/v1/endpointslices | jq -r '
      .items[] | .metadata as $slice | .endpoints[]? | select(.hostname and .conditions.ready)
      | "\(.addresses[0]) \(.hostname).\($slice.labels["kubernetes.io/service-name"]).\($slice.namespace).svc.cluster.local"')
    [[ $names == "$before" ]] || echo "$names" >"$HOME/hosts/pods"
    before=$names
    sleep 2
  done
}

# s3 POD PATH FLAG... is a request with the credentials that the chart was given.
s3() {
  local name=dfs.default.svc
  curl -fsS --max-time 120 --cacert "$work/reader/ca.pem" --resolve "$name:9100:$(kubectl get pod "$1" -o jsonpath='{.status.podIP}')" --aws-sigv4 aws:amz:us-east-1:s3 \
    --user "app:$(kubectl get secret dfs-s3 -o jsonpath='{.data.secretKey}' | base64 -d)" -H x-amz-content-sha256:UNSIGNED-PAYLOAD "${@:3}" "https://$name:9100/$2"
}

test_servers() {
  local number
  step "the chart of the servers, as the manual installs it"
  kubectl scale deployment/db --replicas 0 >/dev/null # three servers need all of the processor
  publish_names &
  # A node without this label takes all three. It has not the memory that they ask for.
  kubectl label node guest kubernetes.io/hostname- >/dev/null
  for number in 0 1 2; do
    there "mkdir -p /srv/$number"
    kubectl apply -f - >/dev/null <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: disk-$number}
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 100Gi}
  local: {path: /srv/$number}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: Exists}]}]}}
END
  done
  follow docs/install.md 'helm install' 's/^helm install dfs [^ ]*/& --set resources.requests.memory=256Mi/'
  await kubectl wait --for=condition=Ready pod/dfs-{0,1,2}
  await s3 dfs-0 photos/page --upload-file $manual

  step "a restart of all servers, which get new addresses"
  kubectl delete pod/dfs-{0,1,2} >/dev/null
  await kubectl wait --for=condition=Ready pod/dfs-{0,1,2}
  s3 dfs-1 photos/page | cmp - $manual
  kubectl exec dfs-2 -c server -- dfs cat /s3/photos/page | cmp - $manual
  [[ $(kubectl get pods -l app.kubernetes.io/name=dfs -o jsonpath='{.items[*].status.containerStatuses[0].restartCount}') == "0 0 0" ]] ||
    fail "a probe has failed, or a server has exited"
}

show_state() {
  show_logs
  kubectl get pods,pvc --all-namespaces -o wide || true
  kubectl get events --all-namespaces --field-selector type=Warning --sort-by .lastTimestamp | tail -n 20 || true
  kubectl -n dfs-csi logs -l app.kubernetes.io/name=dfs-csi --all-containers --prefix --tail 15 || true
  kubectl logs -l app.kubernetes.io/name=dfs -c server --prefix --tail 30 || true
}

trap 'code=$?; declare -p qemu outside >/run/processes; ((code == 0)) || show_state' EXIT
install_driver
(($#)) || set -- examples shared kubelet upgrade death fence reboot shutdown cut servers
for name; do
  "test_$name"
  verify db
done
