#!/usr/bin/env bash
# Measures off-site copies and imports between a cluster and a MinIO on this machine, beside rclone
# and restic. rclone copies between the S3 gateway and MinIO. restic reads and writes a local
# directory with the same files, so it does less work.
set -euo pipefail
shopt -s inherit_errexit
(($# >= 2)) || { echo "usage: $0 DFS MIB [FILES...]" >&2; exit 2; }
dfs=$(realpath "$1") mib=$2 base=${DFS_BENCH_PORT:-24000}
shift 2
for tool in minio rclone restic python3 jq curl; do
  command -v "$tool" >/dev/null || { echo "$tool is not installed" >&2; exit 1; }
done

work=$(mktemp -d "${TMPDIR:-/var/tmp}/dfs-bench-offsite.XXXXXX")
servers=()
trap 'kill "${servers[@]}"; wait; rm -rf "$work"' EXIT
cd "$work"
unset AWS_CA_BUNDLE AWS_PROFILE AWS_SESSION_TOKEN DFS_KEY DFS_KEY_FILE DFS_SECRET_FILE
export HOME=$work XDG_CONFIG_HOME=$work XDG_CACHE_HOME=$work DFS_NAMENODES=http://127.0.0.1:$base RESTIC_PASSWORD=bench
export AWS_ENDPOINT_URL=http://127.0.0.1:$((base + 30)) AWS_ACCESS_KEY_ID=bench AWS_SECRET_ACCESS_KEY=bench-secret AWS_REGION=us-east-1 AWS_EC2_METADATA_DISABLED=true
printf '[%s]\ntype = s3\nprovider = Other\nenv_auth = true\nendpoint = %s\n' minio "$AWS_ENDPOINT_URL" dfs "http://127.0.0.1:$((base + 120))" >rclone.conf
export RCLONE_CONFIG=$work/rclone.conf RCLONE_TRANSFERS=16

"$dfs" dev --dir cluster --http-port "$base" --raft-port $((base + 10)) --data-port $((base + 20)) >dfs.log 2>&1 &
servers+=($!)
MINIO_ROOT_USER=$AWS_ACCESS_KEY_ID MINIO_ROOT_PASSWORD=$AWS_SECRET_ACCESS_KEY MINIO_BROWSER=off MINIO_UPDATE=off \
  minio server --quiet --address "${AWS_ENDPOINT_URL#http://}" minio >minio.log 2>&1 &
servers+=($!)
until grep -q dashboard dfs.log && curl -sf -o /dev/null "$AWS_ENDPOINT_URL/minio/health/cluster"; do
  for pid in "${servers[@]}"; do kill -0 "$pid" || { cat dfs.log minio.log >&2; exit 1; }; done
  sleep 0.2
done
rclone mkdir minio:vault
rclone mkdir minio:plain

# measure NAME COMMAND... prints its time and its peak memory, and leaves the time in $seconds.
measure() {
  python3 -c '
import resource, subprocess, sys, time
began = time.monotonic()
done = subprocess.run(sys.argv[1:], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
if done.returncode:
    sys.exit(done.stdout)
print(time.monotonic() - began, resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss // 1024)' "${@:2}" >measured
  read -r seconds memory <measured
  printf '%-46s %8.1f s %6d MiB\n' "$1" "$seconds" "$memory"
}

# ratio NAME A B TARGET prints A / B.
ratio() { printf '%-46s %10.3f   target: %s\n' "$1" "$(jq -n "$2 / $3")" "$4"; }

stored() { rclone size --json "minio:vault/$1" | jq .bytes; }

# fill DIR COUNT SIZE makes local files of random bytes.
fill() {
  python3 -c '
import os, sys
for i in range(int(sys.argv[2])):
    os.makedirs(f"{sys.argv[1]}/{i // 500}", exist_ok=True)
    with open(f"{sys.argv[1]}/{i // 500}/{i}", "wb") as f:
        f.write(os.urandom(int(sys.argv[3])))' "$@"
}

# increments NAME BYTES measures a run without a change, and one with so many new bytes.
increments() {
  local before after
  before=$(stored "$1")
  measure "run, unchanged" "$dfs" offsite run "/s3/$1" "s3://vault/$1"
  after=$(stored "$1")
  ratio "  KiB stored" $((after - before)) 1024 "at most 64"
  head -c "$2" /dev/urandom | "$dfs" put --quiet - "/s3/$1/new" >/dev/null
  measure "run, with $2 new bytes" "$dfs" offsite run "/s3/$1" "s3://vault/$1"
  ratio "  stored / new" $(($(stored "$1") - after)) "$2" "at most 1.05, and the changed pages"
}

# compare NAME COUNT SIZE measures all tools on one tree.
compare() {
  local name=$1 repository=s3:$AWS_ENDPOINT_URL/vault/restic-$1 ours theirs
  printf '\n== %d files of %d bytes\n' "$2" "$3"
  fill "$@"
  "$dfs" sync --quiet "$name" "dfs:/s3/$name" >/dev/null
  measure "run" "$dfs" offsite run "/s3/$name" "s3://vault/$name"
  ours=$seconds
  ratio "  archive / data" "$(stored "$name")" $(($2 * $3)) "at most 1.05"
  measure "rclone copy, to MinIO" rclone copy "dfs:$name" "minio:plain/$name"
  ratio "  speed of run / rclone" "$seconds" "$ours" "at least 0.8"
  restic --quiet -r "$repository" init >/dev/null
  measure "restic backup" restic -r "$repository" backup "$name"
  ratio "  repository / data" "$(stored "restic-$name")" $(($2 * $3)) none

  measure "rclone copy, from MinIO" rclone copy "minio:plain/$name" "dfs:$name-copy"
  theirs=$seconds
  measure "restore" "$dfs" offsite restore "s3://vault/$name" "dfs:/restored/$name"
  ratio "  speed of restore / rclone" "$theirs" "$seconds" "at least 0.8"
  measure "import" "$dfs" import "s3://plain/$name" "/imported/$name"
  ratio "  speed of import / rclone" "$theirs" "$seconds" "at least 0.8"
  measure "import, unchanged" "$dfs" import "s3://plain/$name" "/imported/$name"
  measure "restore, to a local directory" "$dfs" offsite restore "s3://vault/$name" local
  measure "restic restore" restic -r "$repository" restore latest --target by-restic
  diff -r "$name" local
  rm -rf local by-restic
  increments "$name" $((16 << 20))
  "$dfs" rm -r --permanent "/s3/$name" "/s3/$name-copy" /restored /imported >/dev/null
}

files=$((${1:-10000} < 10000 ? ${1:-10000} : 10000))
compare large $(((mib + 15) / 16)) $((16 << 20))
compare small "$files" 4096

fill tiny "$files" 256
have=0
for count in "$@"; do
  printf '\n== %d files of 256 bytes; target: at most 512 MiB for a million\n' "$count"
  for (( ; have < count; have += files)); do "$dfs" sync --quiet tiny "dfs:/s3/many/$have" >/dev/null; done
  "$dfs" mv /s3/many "/s3/many-$count" >/dev/null
  measure "run" "$dfs" offsite run "/s3/many-$count" "s3://vault/many-$count"
  increments "many-$count" $((1 << 20))
  measure "verify --read-data" "$dfs" offsite verify "s3://vault/many-$count" --read-data
  measure "restore" "$dfs" offsite restore "s3://vault/many-$count" dfs:/restored
  "$dfs" rm -r --permanent /restored "/s3/many-$count/new" >/dev/null
  "$dfs" mv "/s3/many-$count" /s3/many >/dev/null
done
