#!/usr/bin/env bash
# Follows the README with the binary of the package, on machines that are network namespaces:
# S3, the mount and the dashboard, the loss of each machine, and what a first start refuses.
# Called by run.sh; with $package unset it tests the binary $dfs.
# shellcheck disable=SC2154,SC1090,SC1091 # run.sh exports them; the servers write the env files
set -euo pipefail
# shellcheck source=scripts/packages/lib.sh
. scripts/packages/lib.sh
can "the servers of the README" root unshare nsenter hostname ip curl /usr/bin/aws || exit 0
isolate

readme=$(sed 's/ *#.*//' README.md)
declare -A pid=()
if [[ ${package:-} ]]; then dpkg-deb --extract "$package" "$work"; else install -D "$dfs" "$work/usr/bin/dfs"; fi
export PATH=$work/usr/bin:/usr/bin:$PATH HOME=$work/laptop AWS_EC2_METADATA_DISABLED=true
unset "${!AWS_CA@}" "${!XDG_@}" {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
export DFS_NAMENODE_TRIM_DELAY=1s DFS_NAMENODE_DOWN_AFTER=10s # the removal would wait
cd "$work"
trap '(($? == 0)) || tail -n 15 "$work"/*.log' EXIT

ip link add bridge type bridge
ip address add 10.99.0.254/24 dev bridge
ip link set bridge up
for number in 1 2 3 4; do
  mkdir "m$number"
  ip netns add "m$number"
  ip link add "veth$number" master bridge up type veth peer eth0 netns "m$number"
  ip -netns "m$number" -batch - <<<"address add 10.99.0.$number/24 dev eth0"$'\nlink set eth0 up\nlink set lo up'
done

# start MACHINE LINE runs a line of the README in the background.
start() {
  grep -qxF -- "$2" <<<"$readme" || fail "the README has no line: $2"
  # m2 and m3 are clones, with the same hostname.
  HOME=$work/$1 nsenter --net="/run/netns/$1" unshare --uts bash -c "hostname ${1/m3/m2} && exec ${2/TOKEN/${token:-}}" >>"$1.log" 2>&1 &
  pid[$1]=$!
  disown
}

# refused WORDS ARG... makes sure that m4 fails with one line, and keeps nothing.
refused() {
  local said
  if said=$(nsenter --net=/run/netns/m4 dfs server "${@:2}" 2>&1); then fail "this is accepted: ${*:2}"; fi
  [[ $said == *"$1"* && $said != *$'\n'* ]] || fail "expected \"$1\": $said"
  [[ ! $(find m4 -mindepth 1) ]] || fail "\"$1\" has left: $(find m4)"
}

holds() { jq -e "$1" <<<"$(dfs status --json || true)"; }
healthy() { holds ".state == \"healthy\" and ([.namenodes[] | select(.role != \"nonvoter\")] | length) == 3 and (.datanodes | length) == $1"; }

step "one machine"
start m1 'dfs server --init --dir ~/dfs'
await test -s m1/dfs/env
head -c 9000000 /dev/urandom >file
. m1/dfs/env
aws --endpoint-url "$AWS_ENDPOINT_URL" s3 cp --quiet file s3://data/
await grep -q -- '--join ' m1.log
token=$(sed -n 's/.*echo \([^ ]*\) | dfs server --join .*/\1/p' m1.log)

step "what a first start refuses"
ip -netns m4 address add 10.98.0.4/32 dev lo
refused "cannot reach this machine at 10.98.0.4:8000" --join "$token" --dir m4/dfs --advertise 10.98.0.4
refused "could not reach this machine at localhost" --join "$token" --dir m4/dfs --advertise localhost
refused "does not lead to this machine" --init --dir m4/dfs --advertise 10.99.0.254
mount -t tmpfs -o size=1m tmpfs m4
refused "its disk is full" --join "$token" --dir m4/dfs
mount -o remount,ro m4
refused "read-only file system" --init --dir m4
umount m4

step "three machines"
for machine in m2 m3; do start $machine 'dfs server --join TOKEN --dir ~/dfs'; done
await healthy 3
await holds '[.datanodes[].id] | . == ["10.99.0.2", "m1", "m2"] or . == ["10.99.0.3", "m1", "m2"]'
dashboard() { curl -fsS --cacert "$AWS_CA_BUNDLE" -H "Authorization: Bearer $AWS_SECRET_ACCESS_KEY" "https://10.99.0.2:8000/$1"; }
[[ $(dashboard "") == *app.js* && $(dashboard "ui/api/list?path=/s3/data") == *'"name":"file"'* ]] || fail "the dashboard does not show the file"
mounted=""
if [[ -c /dev/fuse ]]; then
  mkdir mnt && mounted=mnt
  dfs mount mnt
  cmp file mnt/s3/data/file
fi

for number in 1 2 3; do
  step "without machine $number"
  kill -KILL "${pid[m$number]}"
  echo "$number" | dfs put --quiet - "/s3/data/$number"
  [[ $(aws --endpoint-url "https://10.99.0.$((number % 3 + 1)):9100" s3 cp "s3://data/$number" -) == "$number" ]] || fail "S3 reads something else"
  [[ ! $mounted ]] || { cp mnt/s3/data/"$number" "mnt/copy$number" && sync "mnt/copy$number"; } || fail "the mount fails"
  start "m$number" 'dfs server --dir ~/dfs'
  await holds ".state == \"healthy\" and any(.datanodes[]; .url == \"https://10.99.0.$number:9000\" and .incarnation == 2)"
done

step "a fourth machine takes the place of the first"
start m4 'dfs server --join TOKEN --dir ~/dfs'
await test -s m4/dfs/env
dfs admin server remove --quiet m1 >/dev/null
await grep -q "was removed from its cluster" m1.log
rm -r m1
await holds '[.namenodes[] | select(.role != "nonvoter") | .id] | length == 3 and index("m4") and (index("m1") | not)'
dfs cat /s3/data/file | cmp - file
[[ ! $mounted ]] || { cmp file mnt/s3/data/file && dfs umount mnt; }
