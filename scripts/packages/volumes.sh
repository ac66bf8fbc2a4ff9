#!/usr/bin/env bash
# Follows docs/kubernetes-volumes.md with a real API server and a real cluster. In place of a kubelet, this script
# starts the driver's containers from the image as the chart describes them, and in place of the sidecars it calls
# them. Called by kubernetes.sh, whose end is that of all processes and mounts.
# shellcheck disable=SC2154 # run.sh exports them
set -euo pipefail
# shellcheck source=scripts/packages/lib.sh
. scripts/packages/lib.sh
can "the chart of the CSI driver" helm || exit 0
manual=docs/kubernetes-volumes.md chart=$PWD/packaging/csi/helm host=$work/host account=system:serviceaccount:dfs-csi:dfs-csi-controller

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

# volume_of COMPONENT NAME prints the directory that a kubelet would make of a volume.
volume_of() {
  local volume dir=$host/$1/$2
  volume=$(pod "$1" | jq --arg name "$2" '.volumes[] | select(.name == $name)')
  case $(jq -r 'del(.name) | keys[0]' <<<"$volume") in
  hostPath) dir=$host$(jq -r .hostPath.path <<<"$volume") ;;
  secret) # a link, as there
    kubectl -n dfs-csi get secret "$(jq -r .secret.secretName <<<"$volume")" -o json | jq -j --argjson v "$volume" '.data[$v.secret.items[0].key] | @base64d' |
      install -D -m "$(printf %o "$(jq .secret.defaultMode <<<"$volume")")" /dev/stdin "$dir/..data/file"
    ln -s ..data/file "$dir/$(jq -r '.secret.items[0].path' <<<"$volume")"
    ;;
  esac
  mkdir -p "$dir"
  echo "$dir"
}

# run_container COMPONENT runs the first container of its pod, on a read-only root.
run_container() {
  local container name target propagation mounts=() variables command
  container=$(pod "$1" | jq '.containers[0]')
  while read -r name target propagation; do
    mkdir -p "$image$target"
    mounts+=("$(volume_of "$1" "$name")" "$target" "$propagation")
  done < <(jq -r '.volumeMounts[] | "\(.name) \(.mountPath) \(if .mountPropagation == "Bidirectional" then "shared" else "private" end)"' <<<"$container")
  [[ $(jq .securityContext.privileged <<<"$container") != true ]] || mounts+=(/dev /dev private)
  mapfile -t variables < <(jq -r '.env[] | "\(.name)=\(.value // "node1")"' <<<"$container")
  mapfile -t command < <(jq -r '.command + .args | .[] | sub("\\$\\(NODE\\)"; "node1")' <<<"$container")
  # shellcheck disable=SC2016 # for the inner shell
  unshare --mount --propagation unchanged bash -ec '
    image=$1; shift
    mount -o remount,bind,ro "$image"
    mount -t proc proc "$image/proc"
    while [[ $1 != -- ]]; do
      mount --bind "--make-$3" "$1" "$image$2"
      shift 3
    done
    exec env -i "${@:2}"' - "$image" "${mounts[@]}" -- "${variables[@]}" "$(command -v chroot)" "$image" "${command[@]}" >"/run/kube/$1.log" 2>&1 &
}

# message NUMBER HEX and text NUMBER TEXT print a field of a protocol buffer in hexadecimal, of up to 127 bytes.
message() { printf '%02X%02X%s' $(($1 << 3 | 2)) $((${#2} / 2)) "$2"; }
text() { message "$1" "$(printf %s "$2" | basenc --base16 -w 0)"; }

# pairs NUMBER prints the JSON object of its input as a map.
pairs() {
  local name value
  jq -r 'to_entries[] | "\(.key) \(.value)"' | while read -r name value; do message "$1" "$(text 1 "$name")$(text 2 "$value")"; done
}

# call SERVICE METHOD FIELD... makes a gRPC call. The whole path of a socket could be too long.
call() {
  local dir=$host/controller/socket request said
  [[ $1 == Controller ]] || dir=$host/var/lib/kubelet/plugins/csi.dfs-go.github.io
  request=$(printf %s "${@:3}")
  said=$(printf '00%08X%s' $((${#request} / 2)) "$request" | basenc --base16 -d | env -C "$dir" curl -sS --max-time 120 --noproxy '*' --http2-prior-knowledge \
    --unix-socket csi.sock -H 'content-type: application/grpc' -H 'te: trailers' --data-binary @- -D - -o /dev/null "http://localhost/csi.v1.$1/$2") || fail "$2: $said"
  [[ $said == *"grpc-status: 0"* ]] || fail "$2: $said"
}

# capability NUMBER OPTION... is that of a file system for ReadWriteMany.
capability() {
  local option
  message "$1" "$(message 2 "$(for option in "${@:2}"; do text 2 "$option"; done)")$(message 3 0805)"
}

# publish ID CONTEXT OPTION... mounts a volume for the pods a and b. The context is a JSON object.
publish() {
  local staged=/var/lib/kubelet/staged/$1 pod
  mkdir -p "$host$staged" "$host"/var/lib/kubelet/pods/{a,b}
  call Node NodeStageVolume "$(text 1 "$1")" "$(text 3 "$staged")" "$(capability 4 "${@:3}")" "$(pairs 6 <<<"$2")"
  for pod in a b; do
    call Node NodePublishVolume "$(text 1 "$1")" "$(text 3 "$staged")" "$(text 4 "/var/lib/kubelet/pods/$pod/$1")" "$(capability 5 "${@:3}")" "$(pairs 8 <<<"$2")"
  done
}

unpublish() {
  local pod
  for pod in a b; do call Node NodeUnpublishVolume "$(text 1 "$1")" "$(text 2 "/var/lib/kubelet/pods/$pod/$1")"; done
  call Node NodeUnstageVolume "$(text 1 "$1")" "$(text 2 "/var/lib/kubelet/staged/$1")"
}

# use_volumes gives the driver the classes and the static volume of the chart and the manual.
use_volumes() {
  local object name options pods=$host/var/lib/kubelet/pods
  for name in dfs dfs-logs; do
    object=$(kubectl get storageclass "$name" -o json)
    mapfile -t options < <(jq -r '.mountOptions[]?' <<<"$object")
    call Controller CreateVolume "$(text 1 "$name")" "$(capability 3 "${options[@]}")" \
      "$(jq '.parameters + {"csi.storage.k8s.io/pvc/name": "a", "csi.storage.k8s.io/pvc/namespace": "b", "csi.storage.k8s.io/pv/name": "c"}' <<<"$object" | pairs 4)"
    publish "$name" '{}' "${options[@]}"
    echo hello >"$pods/a/$name/file"
    [[ $(<"$pods/b/$name/file") == hello && $(dfs cat "/k8s/volumes/$name/data/file") == hello ]] || fail "the pods do not share a file of the class $name"
    unpublish "$name"
  done
  object=$(kubectl get persistentvolume photos -o json | jq .spec)
  name=$(jq -r .csi.volumeHandle <<<"$object")
  mapfile -t options < <(jq -r '.mountOptions[]?' <<<"$object")
  dfs mkdir -p /s3/photos
  dfs put --quiet "$manual" /s3/photos/page >/dev/null
  publish "$name" "$(jq .csi.volumeAttributes <<<"$object")" "${options[@]}"
  cmp "$manual" "$pods/b/$name/page"
  unpublish "$name"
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

can "the containers of the CSI driver" buildah curl basenc || exit 0
if [[ ! -c /dev/fuse ]]; then
  echo "SKIPPED: the containers of the CSI driver need /dev/fuse"
  exit 0
fi
step "two pods share a file"
build_image
mkdir -p "$host" "$image"/{proc,dev}
mount -t tmpfs --make-shared node "$host"
for component in controller mounter node; do run_container "$component"; done
for socket in controller/socket/csi.sock run/dfs-csi/mounter.sock var/lib/kubelet/plugins/csi.dfs-go.github.io/csi.sock; do await test -S "$host/$socket"; done
use_volumes
