#!/usr/bin/env bash
# Builds the image and runs what the compose file and the manifests for Kubernetes say, without
# Docker or a kubelet: each container is a process of user 65532 in the image's root, read-only,
# with an address and a name of its own. Called by run.sh.
# shellcheck disable=SC2154 # run.sh exports them
set -euo pipefail
# shellcheck source=scripts/packages/lib.sh
. scripts/packages/lib.sh
can "the image and its clusters" root buildah yq unshare nsenter ip curl || exit 0
isolate

image=$work/image
declare -A address=() options=() supervisor=()

build() {
  local buildah=(buildah --root "$work/storage" --runroot /run/storage --storage-driver vfs) container
  mkdir -p "$work/context/"{dist,packaging} "$image"
  cp -r .dockerignore "$work/context"
  cp -r packaging/container "$work/context/packaging"
  cp "$dfs" "$dist/LICENSES.txt" "$work/context/dist"
  # On scratch, which needs no registry and has less than the usual base.
  "${buildah[@]}" build --quiet --isolation chroot --build-arg BASE=scratch --build-arg TARGETARCH="${dfs##*-}" \
    -f packaging/container/Dockerfile -t dfs-go "$work/context" >/dev/null
  container=$("${buildah[@]}" from --pull-never dfs-go)
  mount --bind "$("${buildah[@]}" mount "$container")" "$image"
  read -r user entrypoint < <("${buildah[@]}" inspect --type image dfs-go | jq -r '.OCIv1.config | "\(.User) \(.Entrypoint[0])"')
  mkdir -p "$image"/{etc/dfs,run/dfs,run/secrets,tmp,proc,dev} # as a runtime does
  touch "$image"/{etc/hosts,dev/null}
  ip link add bridge type bridge
  ip address add 10.99.0.1/24 dev bridge
  ip link set bridge up
}

# in_container NAME ARG... runs the entrypoint with the mounts and the environment of a container.
in_container() {
  # shellcheck disable=SC2016,SC2086 # for the inner shell; no option has a space
  nsenter --net="/run/netns/$1" unshare --mount bash -ec '
    image=$1 user=$2; shift 2
    mount -o remount,bind,ro "$image"
    mount -t proc proc "$image/proc"
    for (( ; $# > 0; )); do
      case $1 in
      /*:/*) mount --bind "${1%:*}" "$image${1#*:}" ;;
      --) shift; exec env -i "${variables[@]}" "$(command -v chroot)" --userspec="$user" "$image" "$@" ;;
      *) variables+=("$1") ;;
      esac
      shift
    done' - "$image" "$user" "$work/hosts:/etc/hosts" /dev/null:/dev/null ${options[$1]} -- "$entrypoint" "${@:2}"
}

# launch NAME DNS_NAME OPTIONS ARG... starts a container, and again when it ends. Options are
# SOURCE:TARGET of mounts, and VARIABLE=VALUE. As in a real cluster, its name is known only later.
launch() {
  local name=$1 number=$((${#address[@]} + 2))
  address[$name]=10.99.0.$number options[$name]=$3
  ip netns add "$name"
  ip link add "veth$number" master bridge up type veth peer eth0 netns "$name"
  ip -netns "$name" -batch - <<<"address add ${address[$name]}/24 dev eth0"$'\nlink set eth0 up\nlink set lo up'
  (until in_container "$name" "${@:4}"; do sleep 1; done) >>"$work/$name.log" 2>&1 &
  supervisor[$name]=$!
  disown
  echo "${address[$name]} $2" >>"$work/hosts"
}

# remove NAME ends a container for good.
remove() {
  # shellcheck disable=SC2046 # a list of numbers
  kill -KILL "${supervisor[$1]}" $(ip netns pids "$1")
}

# volume NAME prints the directory of a new volume that the user may write to.
volume() { install -d -o "${user%:*}" "$work/volumes/$1" && echo "$work/volumes/$1"; }

three_datanodes() { in_container "$1" nodes --json | jq -e '[.. | objects | select(.writable? == true)] | length == 3'; }

# use CONTAINER GATEWAY stores a file by S3, and reads it as the operator.
use() {
  await three_datanodes "$1"
  await in_container "$1" admin members
  in_container "$1" admin key new app --grant write:/s3 >/dev/null
  eval "$(in_container "$1" admin key show app --s3)"
  local s3=(curl -fsS --noproxy '*' --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -H x-amz-content-sha256:UNSIGNED-PAYLOAD)
  await "${s3[@]}" -X PUT "http://${address[$2]}:9100/bucket"
  "${s3[@]}" -T "$work/file" "http://${address[$2]}:9100/bucket/file"
  in_container "$1" cat /s3/bucket/file | cmp - "$work/file"
  [[ $(curl -sk --noproxy '*' -o /dev/null -w '%{http_code}' "https://${address[$1]}:8000/nodes") == 401 ]] || fail "a stranger is answered"
}

# shellcheck disable=SC2016 # variables of yq
compose() {
  local file=packaging/container/compose.yaml name variables target command
  install -o "${user%:*}" -m 600 "$work/secret" "$(volume secrets)/secret"
  while read -r name target variables command; do
    # shellcheck disable=SC2086 # no argument has a space
    launch "$name" "$name" "$work/volumes/secrets:/run/secrets $(volume "$name"):$target ${variables//;/ }" $command
  done < <(yq -r '.services | to_entries[] | .value as $s |
    [.key, ($s.volumes[0] | split(":")[1]), ($s.environment | to_entries | map("\(.key)=\(.value)") | join(";")), $s.command[]] | join(" ")' "$file")
  use nn1 gateway
}

# pod MANIFEST NUMBER does what a kubelet does for one pod of a StatefulSet or Deployment.
pod() {
  local spec=$1 name dns source target init mounts=""
  name=$(jq -r .metadata.name <<<"$spec")-$2
  dns=$name.$(jq -r .spec.serviceName <<<"$spec").dfs.svc
  spec=$(jq .spec.template.spec <<<"$spec")
  while read -r source target; do
    if [[ $source == config ]]; then source=$work/config; else source=$(volume "$name-$source"); fi
    mounts+=" $source:$target"
  done < <(jq -r '.containers[0].volumeMounts[] | "\(.name) \(.mountPath)"' <<<"$spec")
  read -ra init < <(jq -r --arg secret "$work/mounted" --arg private "$work/volumes/$name-private" \
    '.initContainers[0].command | map(sub("^/secret"; $secret) | sub("^/run/dfs"; $private)) | join(" ")' <<<"$spec")
  chroot --userspec="$user" / "${init[@]}"
  # shellcheck disable=SC2046 # no argument has a space
  launch "$name" "$dns" "$mounts $(jq -r --arg name "$name" \
    '.containers[0].env[]? | "\(.name)=\(.value // $name | sub("\\$\\(DFS_DATANODE_ID\\)"; $name))"' <<<"$spec")" $(jq -r '.containers[0].args[]' <<<"$spec")
  probes+=$(jq -r --arg host "${address[$name]}" '.containers[0] | (.startupProbe, .livenessProbe, .readinessProbe).httpGet // empty |
    "\(.scheme // "http" | ascii_downcase)://\($host):\(.port)\(.path)"' <<<"$spec")$'\n'
}

kubernetes() {
  local spec number probes="" probe
  install -D -m 644 packaging/kubernetes/dfs.yaml "$work/config/dfs.yaml"
  install -D -g "${user#*:}" -m 440 -t "$work/mounted" "$work"/{secret,join}
  while read -r spec; do
    for ((number = 0; number < $(jq .spec.replicas <<<"$spec"); number++)); do pod "$spec" "$number"; done
  done < <(yq -c 'select(.spec.template)' packaging/kubernetes/{namenode,datanode,gateway}.yaml)
  for probe in $probes; do await curl -fsSk --noproxy '*' "$probe"; done
  use dfs-namenode-0 dfs-gateway-1
  jq -e 'has("@message")' "$work"/dfs-*.log >/dev/null || fail "a log is not JSON"
}

trap '(($? == 0)) || tail -n 15 "$work"/*.log' EXIT
step "build the image"
build
"$dfs" secret new >"$work/secret"
"$dfs" secret join --secret-file "$work/secret" >"$work/join"
head -c 5000000 /dev/urandom >"$work/file"
echo '127.0.0.1 localhost' >"$work/hosts"
step "the cluster of compose.yaml"
compose
for name in "${!address[@]}"; do remove "$name"; done
step "the cluster of the manifests"
kubernetes
