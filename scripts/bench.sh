#!/usr/bin/env bash
# Measures a cluster on this machine beside what limits it: the raw disk, nginx
# and etcd, in the same run, in turns.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
home=${BENCH_HOME:-$root/run/bench}
[[ $home == /* ]] || home=$PWD/$home
port=${BENCH_PORT:-17000}

usage() {
  cat <<EOF
usage: scripts/bench.sh [quick]           the table of docs/performance.md; quick: smaller, in minutes
       scripts/bench.sh curves [quick]    the plots in docs/performance
       scripts/bench.sh faces             S3 and the mount beside the command line; ROWS of: large small mount memory list
       scripts/bench.sh publish FILE...   puts the table of a run into docs/performance.md; rows of later files take the
                                          place of those with the same title

As root on Debian it installs nginx-light and etcd-server when they are missing
(BENCH_INSTALL=no: it does not), and starts neither as a service. Rows that need
what is not there have no reference. Everything else runs as any user.

  PREVIOUS=REV     also measures that revision
  SECURE=1         measures a secured cluster, SECURE=https with encrypted chunks; PREVIOUS stays open
  ROWS=put,stat    only these: put put4 get get8 small weed processes mkdir create stat list failover recover memory files chunks;
                   of curves: concurrency size names files chunks
  WEED=PATH        the binary of SeaweedFS, as an absolute path: the reference of the row weed
  RUNS=5           medians of so many
  SIZE, MEMORY_SIZE, REPAIR_SIZE (bytes), SECONDS_EACH, KILLS, FILES, CHUNKS, NAMES
  BENCH_HOME       where all data and results lie (now $home); it needs some 60 GiB for the full size
  BENCH_PORT       first of a thousand ports (now $port)
EOF
}

say() { echo "bench.sh: $*" >&2; }

installed() { command -v "$1" >/dev/null; }

# install_references gets what is missing, without letting it run as a service.
install_references() {
  local -a missing=() packages=()
  local name policy=/usr/sbin/policy-rc.d made=""
  for name in nginx etcd; do
    if ! installed "$name"; then missing+=("$name"); fi
  done
  if ((${#missing[@]} == 0)); then return 0; fi
  if [[ ${BENCH_INSTALL:-yes} != no && $(id -u) == 0 ]] && command -v apt-get >/dev/null; then
    for name in "${missing[@]}"; do
      case $name in
        nginx) packages+=(nginx-light) ;;
        etcd) packages+=(etcd-server) ;;
      esac
    done
    if [[ ! -e $policy ]]; then
      printf '#!/bin/sh\nexit 101\n' >"$policy"
      chmod 755 "$policy"
      made=yes
    fi
    { DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "${packages[@]}" ||
      { apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "${packages[@]}"; }; } >"$home/apt.log" 2>&1 ||
      say "apt-get failed; see $home/apt.log"
    if [[ $made == yes ]]; then rm -f "$policy"; fi
    if [[ -d /run/systemd/system ]]; then # nor at the next boot
      for name in "${missing[@]}"; do systemctl disable "$name" >>"$home/apt.log" 2>&1 || true; done
    fi
  fi
  for name in "${missing[@]}"; do
    if ! installed "$name"; then
      case $name in
        nginx) say "nginx is not installed: get, get8 and the reads of small have no reference (Debian: apt-get install nginx-light)" ;;
        etcd) say "etcd is not installed: mkdir, create and stat have no reference (Debian: apt-get install etcd-server)" ;;
      esac
    fi
  done
}

# setting NAME FULL QUICK LOWEST HIGHEST puts a number into the description of the run.
setting() {
  value=$2
  if [[ $quick == true ]]; then value=$3; fi
  value=${!1:-$value}
  if [[ ! $value =~ ^[1-9][0-9]{0,12}$ ]] || ((value < $4 || value > $5)); then
    say "$1=$value: it must be a number from $4 to $5 (sizes are in bytes)"
    exit 2
  fi
  run+=", \"${1,,}\": $value"
}

# revision names the commit of a checkout.
revision() { git -C "$1" describe --always --dirty --abbrev=12 || true; }

# describe says what is measured, where, and how large everything is.
describe() {
  local machine room parts=4 # three replicas and one to spare have to fit on the disk
  machine="$(awk '/^MemTotal/ { printf "%.1f GiB of memory", $2 / 1048576 }' /proc/meminfo), $(nproc) processors"
  machine+=" ($(awk -F ': ' '/^model name/ { name = $2 } END { print name }' /proc/cpuinfo)), $(uname -sr), $(findmnt -n -o FSTYPE -T "$home"), $(go env GOVERSION)"
  [[ ${ROWS:-} =~ ^[a-z0-9,]*$ ]] || { say "ROWS=$ROWS: it must be names with commas between"; exit 2; }
  run="{\"time\": \"$(date -u +%FT%TZ)\", \"commit\": \"$(revision "$root")\", \"machine\": \"$machine\", \"load\": \"$(</proc/loadavg)\""
  run+=", \"rows\": \"${ROWS:-}\", \"quick\": $quick, \"previous\": \"${temporary:+$(revision "$temporary/previous")}\""
  setting RUNS 5 3 1 1000
  setting SIZE $((1 << 30)) $((1 << 28)) 1024 $((1 << 40))
  setting SECONDS_EACH 10 3 1 3600
  setting KILLS 20 5 1 10000
  setting FILES 1000000 100000 1 1000000000
  setting CHUNKS 1000000 100000 1 1000000000
  setting NAMES 100000 10000 1 100000000
  setting REPAIR_SIZE $((6 << 30)) $((1 << 30)) $((1 << 20)) $((1 << 40))
  setting BENCH_PORT 17000 17000 1024 60000
  setting MEMORY_SIZE $((10 << 30)) $((1 << 30)) 1024 $((1 << 40))
  if [[ -n $temporary ]]; then parts=7; fi
  room=$(($(stat -f -c '%a * %S' "$home") / parts))
  if ((value > room)); then
    value=$((room >> 30 ? room >> 30 << 30 : 1 << 20))
    say "the disk is small: memory is measured with a file of $value bytes"
    run="${run% *} $value"
  fi
  export BENCH_RUN="$run}"
}

child=""
temporary=""

# clean_up ends and removes all that was started, however the run has ended.
clean_up() {
  local name base=$port
  if [[ -n $child ]] && kill -0 "$child" 2>/dev/null; then
    kill -TERM "$child" 2>/dev/null || true
    wait "$child" || true
  fi
  for name in dfs previous; do
    if [[ -d $home/$name ]]; then
      DFS_HOME=$home/$name DFS_RAFT_BASE=$base DFS_HTTP_BASE=$((base + 20)) DFS_DATA_BASE=$((base + 40)) \
        "$root/scripts/quorum.sh" stop || true
      rm -rf "$home/$name"/[dn]n?
    fi
    base=$((port + 100))
  done
  if [[ -s $home/raw/nginx.pid && $(ps -o comm= -p "$(<"$home/raw/nginx.pid")") == nginx ]]; then kill "$(<"$home/raw/nginx.pid")" || true; fi
  rm -rf "$home/raw" "$home/chunks"
  if [[ -n $temporary ]]; then
    git -C "$root" worktree remove --force "$temporary/previous" 2>/dev/null || true
    rm -rf "$temporary"
  fi
}

mode=run
quick=false
case ${1:-} in
  "") ;;
  quick) quick=true ;;
  curves) mode=curves; if [[ ${2:-} == quick ]]; then quick=true; fi ;;
  faces) mode=faces ;;
  publish) mode=publish; [[ -f ${2:-} ]] || { usage >&2; exit 2; } ;;
  -h | --help | help) usage; exit 0 ;;
  *) usage >&2; exit 2 ;;
esac

command -v go >/dev/null || { say "Go is not installed; see https://go.dev/dl"; exit 1; }
mkdir -p "$home"
if [[ $mode == faces ]]; then
  rows=${ROWS:-}
  cd "$root"
  DFS_FAULTS=1s TMPDIR=$home exec go test ./test/faces -run '^$' -bench "Faces/(${rows//,/|})" -benchtime 1x -timeout 2h
fi
export BENCH_ROOT=$root BENCH_HOME=$home
export PATH=$PATH:/usr/sbin # where Debian has nginx
(cd "$root/scripts/reference" && go build -o "$home/reference" .)

if [[ $mode == publish ]]; then exec "$home/reference" publish "${@:2}"; fi

# A second run would stop the clusters of the first.
if [[ -s $home/pid && $(ps -o args= -p "$(<"$home/pid")") == *bench.sh* ]]; then
  say "process $(<"$home/pid") measures in $home already; wait for it, or give another BENCH_HOME and BENCH_PORT"
  exit 1
fi
echo $$ >"$home/pid"

install_references
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP
clean_up # what a run has left that was killed
rm -f "$home"/{dfs,previous}/{dfs,?n?.log}
if [[ -n ${PREVIOUS:-} && $mode == run ]]; then
  temporary=$(mktemp -d)
  export BENCH_PREVIOUS=$temporary/previous
  git -C "$root" worktree add --detach --quiet "$BENCH_PREVIOUS" "$PREVIOUS"
fi
describe
"$home/reference" "$mode" & # so that signals are handed on to it
child=$!
status=0
wait "$child" || status=$?
child=""
exit "$status"
