#!/usr/bin/env bash
# Measures clusters on this machine beside other systems. The workloads are in test/bench.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
home=${BENCH_HOME:-$root/run/bench}
[[ $home == /* ]] || home=$PWD/$home

usage() {
  cat <<EOF
usage: scripts/bench.sh [quick] [WORKLOAD...]   measure these, or all; quick: with small sizes
       scripts/bench.sh publish                 put the latest results into docs/performance.md and docs/dev/benchmarks.md

Workloads:
  jobs           everyday jobs through every interface, on FILES=2000 and on ten times as many, unless that would take
                 a job over JOB_SECONDS=15; needs minio, mc, rclone, restic, OpenSSH, sshpass, rsync, curl and unzip
  s3             objects with and without TLS for chunks, beside those of minio, weed and garage that are installed.
                 With PREVIOUS=f1782791, which is release 0.10.0, it also judges processor time and memory
  s3-medium      listing OBJECTS=3000, and PUTs of 100 KiB and 1 MiB, beside the same stores
  mount          one program on a new mount, also with a round trip of DELAY_MS=2, and a writer beside ten searching
                 mounts; beside CephFS and MooseFS. TREE=. is the part of this project that it unpacks; needs gcc and python3
  mount-short    four of those rows, with a file of MIB=256, each repeated for SECONDS_EACH; beside CephFS
  latency        one small operation at a time, its processor time, and the same with a round trip of DELAY_MS=2
                 and beside nine idle mounts; beside CephFS, etcd and MooseFS
  streams        more and more files of MIB=16 at once, with that delay; a second read of LARGE_MIB=2048
  large-read     passes over a file of LARGE_MIB=512 on a mount, beside release 0.8.0, which it builds
  ranges         ranged GETs and 'aws s3 cp' of an object of LARGE_MIB=10240, beside the same stores; needs aws,
                 and five times that room
  slow           a small GET beside TRANSFERS=1000 slow downloads and uploads on one server, beside MinIO
  database       a file of LARGE_MIB=10240 with OVERWRITES=6000 at random, and pgbench at PG_SCALE=100 for
                 PG_SECONDS=30, on a mount, beside MooseFS
  chunk-size     what chunks of 16 MiB cost: memory, small reads, OVERWRITES=1500 on a mount, and repair
  held-back      garbage that is held back for a namespace backup in the middle of pgbench at PG_SCALE=20 for
                 PG_SECONDS=1200, with PG_RATE=100 transactions a second; then that backup is restored
  network        objects over shaped links, beside minio; MBITS=200
  waits          round trips and fsyncs that an operation waits for in turn; needs strace
  disk           uploads, beside raw files
  hdd            disk time on a model of a hard disk, beside minio and MooseFS; files of MIB=64, CHUNKS=20000
  reads          downloads, beside nginx
  metadata       changes and reads of the namespace, beside etcd
  gateway        S3, beside the native client
  security       with and without a secret, and with encrypted chunks
  failures       failover and repair; KILLS=20
  upkeep         latency of small GETs during a scrub and a repair of SIZE bytes
  appends        APPENDS=1000 and ten times as many to a versioned object
  curves         rates and latency over the number of clients
  memory         idle servers, a busy gateway, and the client
  bucket         listing FILES=1000000 keys
  trees          commands on TREE_FILES=10000 files, and on a hundred copies of them
  scale          SCALE_FIRST=1000000 and SCALE_FILES=10000000 files; SCALE_FILL=24h bounds each filling;
                 needs three times SCALE_MEMORY=6GiB
  new-server     an empty server gets the shards of MIB=1536 by a rebuild, and another by balancing, beside
                 FILES=2000000; needs three times SCALE_MEMORY=6GiB
  millions       restarts, snapshots, backups and a spare with FIRST_OBJECTS=1000000 and OBJECTS=10000000 on one
                 server and on three (or THREE_OBJECTS), and with CHUNKS=10000000 of coded files; needs 2.5 GiB of
                 memory and 4 GB of disk for each million objects on three servers
  twenty         SERVERS=20 join, idle for IDLE_SECONDS=120, restart, and starve for STARVED_SECONDS=300
  deletion       clients' throughput while FILES=1000000 are deleted
  coding         erasure coding, with files of MIB=1024
  pairs          4+2 in pairs beside 2+1 on three servers, with a file of MIB=1024; needs root
  reduction      compression and dedup, beside restic; OLD_TAR and NEW_TAR: absolute paths of two releases
  dedup-index    the leader with an index of CHUNKS=1048576
  offsite        off-site copies and imports, beside rclone and restic; needs minio
  offsite-scale  an off-site copy of FILES=1000000; needs minio

Other systems, mounts and links need root. What cannot run is skipped with a message.

  DFS_BINARY      absolute path of the program to measure, instead of this checkout's
  RUNS=5          turns of each system, where a workload repeats them
  PREVIOUS=REV    also measure that revision
  SECONDS_EACH=5  length of a load that has no end of its own
  SIZE            bytes of a large file (1 GiB)
  BENCH_HOME      where data and results lie (now $home)
EOF
}

if [[ ${SECURE:-0} != 0 ]]; then
  echo "bench.sh: servers are always secured; unset SECURE, and run the workload security to compare" >&2
  exit 2
fi
if [[ -n ${WEED:-} ]]; then PATH=$(dirname "$WEED"):$PATH; fi

test=TestMeasure quick=false workloads=()
for word in "$@"; do
  case $word in
    -h | --help | help) usage; exit 0 ;;
    quick) quick=true ;;
    publish) test=TestPublish ;;
    *) workloads+=("$word") ;;
  esac
done
if [[ $test == TestPublish ]] && ((${#workloads[@]})); then usage >&2; exit 2; fi

command -v go >/dev/null || { echo "bench.sh: Go is not installed; see https://go.dev/dl" >&2; exit 1; }
mkdir -p "$home/results" "$home/data"
exec 9>"$home/lock"
flock -n 9 || { echo "bench.sh: another run, or a server of one, uses $home; wait for it" >&2; exit 1; }
cd "$root/test/bench"
go test -c -vet=off -o "$home/bench" .
isolate=() binary=${DFS_BINARY:-}
if [[ $test == TestMeasure ]]; then
  if [[ -z $binary ]]; then
    binary=$home/dfs
    go build -o "$binary" ../../cmd/dfs
  fi
  if command -v etcd >/dev/null; then go -C etcdload mod download; fi # the namespace has no way out
  if ((EUID == 0)); then
    # shellcheck disable=SC2016 # that shell expands it
    isolate=(unshare --net sh -c 'ip link set lo up && exec "$@"' -)
    isolate+=(setpriv --bounding-set -sys_nice --inh-caps -sys_nice) # the packaged servers lack it too
  fi
fi
export TMPDIR=$home/data PATH=$PATH:/usr/sbin # where Debian has nginx and MooseFS
list=$(IFS=,; echo "${workloads[*]:-all}")
exec "${isolate[@]}" "$home/bench" -test.v -test.timeout 0 -test.run "^$test\$" \
  -binary "$binary" -workloads "$list" -quick="$quick" -previous "${PREVIOUS:-}" -results "$home/results"
