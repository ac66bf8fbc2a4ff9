#!/usr/bin/env bash
# Has a real API server judge the chart of the CSI driver and the examples of docs/kubernetes-volumes.md: every field,
# Pod Security and the roles. No pod runs; the suite kubelet does that. Called by kubernetes.sh.
# shellcheck disable=SC2154 # run.sh exports them
set -euo pipefail
# shellcheck source=scripts/packages/lib.sh
. scripts/packages/lib.sh
can "the chart of the CSI driver" helm || exit 0
manual=docs/kubernetes-volumes.md chart=$PWD/packaging/csi/helm account=system:serviceaccount:dfs-csi:dfs-csi-controller

# blocks LANGUAGE SEPARATOR prints the manual's examples.
blocks() { awk -v start='```'"$1" -v end="$2" '$0 == start { on = 1; next } on && /^```/ { on = 0; print end } on' "$manual"; }

strictly() { kubectl "$@" --validate=strict --warnings-as-errors; }

start_cluster() {
  mkdir -p "$work/bin"
  ln -s "$dfs" "$work/bin/dfs"
  PATH=$work/bin:$PATH
  dfs server --init --quiet --dir "$work/server" --advertise 127.0.0.1 >/run/kube/server.log 2>&1 &
  await test -s "$work/server/env"
  # shellcheck source=/dev/null
  . "$work/server/env"
  await dfs stat /s3/data
}

# The CRDs of snapshots are not part of Kubernetes. These have only the fields that the chart and the manual may use.
add_snapshot_kinds() {
  jq -n '{type: "string"} as $text | def object(properties): {type: "object", properties: properties};
    (["VolumeSnapshotClass", "volumesnapshotclasses", "Cluster", {driver: $text, deletionPolicy: $text}],
     ["VolumeSnapshotContent", "volumesnapshotcontents", "Cluster", {spec: object({})}],
     ["VolumeSnapshot", "volumesnapshots", "Namespaced", {spec: object({volumeSnapshotClassName: $text, source: object({persistentVolumeClaimName: $text})})}])
    | {apiVersion: "apiextensions.k8s.io/v1", kind: "CustomResourceDefinition",
       metadata: {name: "\(.[1]).snapshot.storage.k8s.io", annotations: {"api-approved.kubernetes.io": "unapproved, for a test"}},
       spec: {group: "snapshot.storage.k8s.io", scope: .[2], names: {kind: .[0], plural: .[1]},
         versions: [{name: "v1", served: true, storage: true, schema: {openAPIV3Schema: object(.[3])}}]}}' | kubectl create -f - >/dev/null
  await kubectl get volumesnapshotclasses,volumesnapshotcontents,volumesnapshots
}

# pod COMPONENT prints the spec of its pods, as the API server has completed it.
pod() { jq --arg name "dfs-csi-$1" '.items[] | select(.metadata.name == $name).spec.template.spec' "$work/workloads.json"; }

# admitted NAMESPACE COMPONENT tells whether the API server takes such a pod.
admitted() {
  pod "$2" | jq '{apiVersion: "v1", kind: "Pod", metadata: {name: "probe"}, spec: .}' | strictly create -n "$1" --dry-run=server -f - 2>&1
}

check_pod_security() {
  local namespace component said
  kubectl create namespace baseline >/dev/null
  kubectl label namespace baseline pod-security.kubernetes.io/enforce=baseline >/dev/null
  kubectl -n baseline create serviceaccount dfs-csi-controller >/dev/null
  for namespace in dfs-csi baseline; do kubectl -n "$namespace" create serviceaccount default >/dev/null; done
  for component in controller node mounter; do said=$(admitted dfs-csi "$component") || fail "$said"; done
  said=$(admitted baseline controller) || fail "$said"
  for component in node mounter; do
    [[ $(admitted baseline "$component") == *"violates PodSecurity"* ]] || fail "Pod Security does not judge the $component"
  done
}

# may ANSWER NAMESPACE reads lines of a resource and verbs, and asks whether the controller's account may do that.
may() {
  local resource verbs verb part
  while read -r resource verbs; do
    part=
    [[ $resource != */* ]] || part=${resource#*/}
    for verb in $verbs; do
      [[ $(kubectl auth can-i "$verb" "${resource%/*}" --subresource="$part" -n "$2" --as "$account" 2>/dev/null) == "$1" ]] ||
        fail "may the controller $verb $resource in $2? The answer is not $1"
    done
  done
}

check_roles() {
  local component
  await kubectl auth can-i get volumesnapshots --as "$account" # the upgrade has reached the authorizer
  may yes default <<EOF
persistentvolumes watch create patch delete
persistentvolumeclaims watch update
persistentvolumeclaims/status patch
storageclasses.storage.k8s.io watch
events create
volumesnapshotclasses.snapshot.storage.k8s.io watch
volumesnapshots.snapshot.storage.k8s.io get update
volumesnapshotcontents.snapshot.storage.k8s.io watch patch
volumesnapshotcontents.snapshot.storage.k8s.io/status update
EOF
  may yes dfs-csi <<<"leases.coordination.k8s.io get create update"
  may no dfs-csi <<EOF
secrets get list
pods list create
nodes get
persistentvolumeclaims create delete
storageclasses.storage.k8s.io create
volumesnapshots.snapshot.storage.k8s.io delete
EOF
  may no kube-system <<<"leases.coordination.k8s.io update"
  for component in node mounter; do
    [[ $(pod "$component" | jq .automountServiceAccountToken) == false ]] || fail "the $component has a token"
  done
}

# upgrade_chart FLAG... forgets the settings of earlier upgrades.
upgrade_chart() { helm upgrade dfs-csi "$chart" -n dfs-csi --reset-values --set "namenodes={$DFS_NAMENODES}" "$@" >/dev/null; }

# expect_fs_group_by WHO WHEN
expect_fs_group_by() {
  local arguments who=kubelet
  arguments=$(kubectl -n dfs-csi get daemonset dfs-csi-node -o jsonpath='{.spec.template.spec.containers[0].args}')
  if [[ $arguments == *'"--apply-fs-group"'* ]]; then who=driver; fi
  [[ $who == "$1" ]] || fail "the $who applies the fsGroup: $2"
}

step "install the driver as the manual says"
start_cluster
mkdir "$work/manual"
ln -s "$PWD/packaging" "$work/manual/packaging"
blocks sh "" | env -C "$work/manual" bash -e >/dev/null
said=$(helm template dfs-csi "$chart" --set namenodes=a --set storageClass.parameters.replicas=3 2>&1) && fail "the chart takes an unknown parameter"
[[ $said == *replicas* ]] || fail "$said"
add_snapshot_kinds
helm upgrade dfs-csi "$chart" -n dfs-csi --reuse-values >/dev/null
helm get manifest dfs-csi -n dfs-csi | strictly replace -n dfs-csi --dry-run=server -f - >/dev/null
kubectl get volumesnapshotclass dfs >/dev/null
kubectl -n dfs-csi get deployments,daemonsets -o json >"$work/workloads.json"
kubectl create serviceaccount default >/dev/null # no controller manager runs
blocks yaml --- | strictly apply -f - >/dev/null

step "Pod Security, and the roles"
check_pod_security
check_roles

step "who applies a pod's fsGroup"
expect_fs_group_by driver "a new installation, after an upgrade"
upgrade_chart --set node.kubeletAppliesFSGroup=true # the node plugin has the arguments of 0.10.0
expect_fs_group_by kubelet "with the setting"
upgrade_chart
expect_fs_group_by kubelet "after an upgrade without the setting"
upgrade_chart --set node.kubeletAppliesFSGroup=false
expect_fs_group_by driver "with the setting false"
