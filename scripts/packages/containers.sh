#!/usr/bin/env bash
# Builds the image and runs what the compose file, the Helm chart and the manifests say, without
# Docker or a kubelet: each container is a process of user 65532 in the image's root, read-only,
# with an address and a name of its own. Called by run.sh.
# shellcheck disable=SC2154 # run.sh exports them
set -euo pipefail
# shellcheck source=scripts/packages/lib.sh
. scripts/packages/lib.sh
can "the image and its clusters" root buildah yq unshare nsenter ip curl || exit 0
isolate

declare -A address=() options=() supervisor=()

build() {
  build_image
  mkdir -p "$image"/{etc/dfs,run/dfs,mnt,tmp,proc,dev} # as a runtime does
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

# connect NAME DNS_NAME OPTIONS gives a container its network, unless it has one. Options are
# SOURCE:TARGET of mounts, and VARIABLE=VALUE.
connect() {
  local name=$1 number=$((${#address[@]} + 2))
  options[$name]=$3
  [[ ! ${address[$name]:-} ]] || return 0
  address[$name]=10.99.0.$number
  ip netns add "$name"
  ip link add "veth$number" master bridge up type veth peer eth0 netns "$name"
  ip -netns "$name" -batch - <<<"address add ${address[$name]}/24 dev eth0"$'\nlink set eth0 up\nlink set lo up'
  echo "${address[$name]} $2" >>"$work/hosts"
}

# launch NAME DNS_NAME OPTIONS ARG... starts a container, and again when it ends. As in a real
# cluster, the first ones start before the names of the others are known.
launch() {
  connect "${@:1:3}"
  (until in_container "$1" "${@:4}"; do sleep 1; done) >>"$work/$1.log" 2>&1 &
  supervisor[$1]=$!
  disown
}

# remove NAME ends a container for good.
remove() {
  # shellcheck disable=SC2046 # a list of numbers
  kill -KILL "${supervisor[$1]}" $(ip netns pids "$1")
}

# volume NAME prints the directory of a new volume that the user may write to.
volume() { install -d -o "${user%:*}" "$work/volumes/$1" && echo "$work/volumes/$1"; }

datanodes() { in_container "$1" nodes --json | jq -e "[.. | objects | select(.writable? == true)] | length == $2"; }

# use CONTAINER GATEWAY [DATANODES] stores a file by S3, and reads it as the operator.
use() {
  await datanodes "$1" "${3:-3}"
  await in_container "$1" admin members
  in_container "$1" admin key new app --grant write:/s3 >/dev/null
  eval "$(in_container "$1" admin key show app --s3)"
  local s3=(curl -fsS --noproxy '*' --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -H x-amz-content-sha256:UNSIGNED-PAYLOAD)
  await "${s3[@]}" -X PUT "http://${address[$2]}:9100/bucket"
  "${s3[@]}" -T "$work/file" "http://${address[$2]}:9100/bucket/file"
  in_container "$1" cat /s3/bucket/file | cmp - "$work/file"
  [[ $(curl -sk --noproxy '*' -o /dev/null -w '%{http_code}' "https://${address[$1]}:8000/nodes") == 401 ]] || fail "a stranger is answered"
}

# What the operator gives to a new cluster: in the shell of compose, and in a Secret.
given='{"DFS_INIT_ACCESS_KEY": "first", "DFS_INIT_SECRET_KEY": "first-secret", "DFS_INIT_BUCKETS": "photos,logs", "DFS_INIT_PUBLIC_BUCKETS": "assets", "accessKey": "first", "secretKey": "first-secret"}'

# seeded NAME makes sure that S3 has those from the moment that it responds.
seeded() {
  await curl -s --noproxy '*' -o /dev/null "http://${address[$1]}:9100/"
  curl -fsS --noproxy '*' --aws-sigv4 aws:amz:us-east-1:s3 --user first:first-secret -H x-amz-content-sha256:UNSIGNED-PAYLOAD \
    -o /dev/null "http://${address[$1]}:9100/logs" || fail "$1 serves without the first credentials and buckets"
}

# compose_up FILE starts its services. One that others depend on runs to its end first.
# shellcheck disable=SC2016 # variables of yq
compose_up() {
  local name mounts variables command mount settings
  while read -r name mounts variables command; do
    settings=${variables//;/ }
    for mount in ${mounts//;/ }; do settings+=" $(compose_volume "${mount%%:*}" "${mount#*:}"):${mount#*:}"; done
    # shellcheck disable=SC2086 # no argument has a space
    if [[ $name == secret ]]; then
      connect "$name" "$name" "$settings"
      in_container "$name" $command >/dev/null
    elif [[ $name != "${without:-}" ]]; then
      launch "$name" "$name" "$settings" $command
    fi
  done < <(yq -r --argjson given "$given" '.services | to_entries[] | .value as $s |
    [.key, ($s.volumes | map(rtrimstr(":ro")) | join(";")), ($s.environment // {PATH: "/usr/bin"} | to_entries | map("\(.key)=\(.value // $given[.key])") | join(";")), $s.command] | flatten | join(" ")' "$1")
}

# compose_volume NAME TARGET prints its directory. A new one is a copy of TARGET in the image, as with Docker.
compose_volume() {
  mkdir -p "$work/volumes"
  [[ -d $work/volumes/$1 ]] || cp -a "$image$2" "$work/volumes/$1"
  echo "$work/volumes/$1"
}

whole() { in_container "$1" status --json | jq -e '.state == "healthy" and ([.namenodes[] | select(.role != "nonvoter")] | length) == 3'; }

# lose NAME replaces a volume while all containers are down. S3 must never deny that the file exists.
lose() {
  local code deadline=$((SECONDS + 180))
  remove_all
  rm -r "${work:?}/volumes/$1"
  compose_up packaging/container/compose.yaml
  until [[ -s $work/volumes/$1/env && ${code:-} == 200 ]]; do
    code=$(curl -s --noproxy '*' --aws-sigv4 aws:amz:us-east-1:s3 --user first:first-secret -H x-amz-content-sha256:UNSIGNED-PAYLOAD \
      -o "$work/read" -w '%{http_code}' "http://${address[dfs1]}:9100/bucket/file") || true
    [[ $code == @(000|200|503) ]] || fail "without the volume $1, S3 responds with $code"
    ((SECONDS < deadline)) || fail "$1 has not returned"
    sleep 1
  done
  cmp "$work/read" "$work/file"
  await whole "$1"
}

compose() {
  compose_up packaging/container/compose.yaml
  seeded dfs1
  use dfs1 dfs2
  await whole dfs1
  step "it loses the volume dfs1"
  lose dfs1

  step "two empty volumes found no cluster while the third server is down"
  remove_all
  rm -r "$work"/volumes/dfs[12]
  without=dfs3 compose_up packaging/container/compose.yaml
  await grep -q "a second cluster is not founded" "$work/dfs2.log"
  [[ ! -e $work/volumes/dfs2/meta ]] || fail "dfs2 has started a NameNode"

  step "it takes over the volumes of the compose file of 0.8.0"
  remove_all
  rm -r "$work"/volumes/dfs[123]
  git show 4bfdb86f:packaging/container/compose.yaml >"$work/released.yaml"
  compose_up "$work/released.yaml"
  use dfs1 dfs2
  await whole dfs1
  for name in dfs2 dfs3 dfs1; do
    step "it loses the volume $name"
    lose "$name"
  done
}

# after_minio runs the service of docs/migrate.md. Its neighbour knows only MinIO's address and credentials.
after_minio() {
  local signed=(--aws-sigv4 aws:amz:us-east-1:s3 --user app:change-this-secret -H x-amz-content-sha256:UNSIGNED-PAYLOAD)
  block docs/migrate.md "image: dfs-go" >"$work/migrate.yaml"
  compose_up "$work/migrate.yaml"
  local get=(curl -fsS --noproxy '*' --resolve "minio:9000:${address[minio]}")
  await in_container minio server ready
  "${get[@]}" "http://minio:9000/minio/health/live"
  "${get[@]}" "${signed[@]}" -T "$work/file" "http://minio:9000/assets/file"
  "${get[@]}" "http://minio:9000/assets/file" | cmp - "$work/file"
  in_container minio stat /s3/uploads >/dev/null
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
  launch "$name" "$dns" "$mounts $(jq -r --arg name "$name" --argjson given "$given" \
    '.containers[0].env[]? | "\(.name)=\(.value // $given[.valueFrom.secretKeyRef.key // ""] // $name | sub("\\$\\(DFS_DATANODE_ID\\)"; $name))"' <<<"$spec")" \
    $(jq -r --arg name "$name" '.containers[0].args[] | sub("\\$\\(POD\\)"; $name)' <<<"$spec")
  probes+=$(jq -r --arg host "${address[$name]}" '.containers[0] | (.startupProbe, .livenessProbe, .readinessProbe).httpGet // empty |
    "\(.scheme // "http" | ascii_downcase)://\($host):\(.port)\(.path)"' <<<"$spec")$'\n'
}

# pods MANIFEST... runs all their pods, and waits for the probes.
pods() {
  local spec number probes="" probe
  install -D -g "${user#*:}" -m 440 -t "$work/mounted" "$work"/{secret,join}
  while read -r spec; do
    for ((number = 0; number < $(jq .spec.replicas <<<"$spec"); number++)); do pod "$spec" "$number"; done
  done < <(yq -c 'select(.spec.template)' "$@")
  for probe in $probes; do await curl -fsSk --noproxy '*' "$probe"; done
}

kubernetes() {
  install -D -m 644 packaging/kubernetes/dfs.yaml "$work/config/dfs.yaml"
  pods packaging/kubernetes/{namenode,datanode,gateway}.yaml
  use dfs-namenode-0 dfs-gateway-1
  jq -e 'has("@message")' "$work"/dfs-*.log >/dev/null || fail "a log is not JSON"
}

chart() {
  helm template store packaging/helm --namespace dfs --set replicas=4 --set init.credentialsSecret=first --set 'init.buckets={photos,logs}' >"$work/chart.yaml"
  yq -r '.data["dfs.yaml"] // empty' "$work/chart.yaml" | install -D -m 644 /dev/stdin "$work/config/dfs.yaml"
  pods "$work/chart.yaml"
  seeded store-0
  use store-0 store-3 4
  in_container store-0 stat /s3/data >/dev/null
}

# remove_all ends the containers that are left.
remove_all() {
  local name
  for name in "${!supervisor[@]}"; do remove "$name"; done
  supervisor=()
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
remove_all
step "the service that replaces MinIO"
after_minio
remove_all
if can "the cluster of the Helm chart" helm; then
  step "the cluster of the Helm chart"
  chart
  remove_all
fi
step "the cluster of the manifests"
kubernetes
