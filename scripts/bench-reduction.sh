#!/usr/bin/env bash
# Stores series of real data with compression and dedup, and with restic, and prints disk used and time.
#
#   scripts/bench-reduction.sh [OLD.tar NEW.tar]
#
# The tar files are two releases of a large program; without them, those of two commits of this
# repository are taken. It needs restic and jq; and for the dumps PostgreSQL, which it runs as the
# user postgres if it is root. SCALE is that of pgbench (10).
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
work=$(mktemp -d)
export DFS_HOME=$work/cluster DFS_HTTP_BASE=18400 DFS_RAFT_BASE=17400 DFS_DATA_BASE=19400 RESTIC_PASSWORD=bench XDG_CACHE_HOME=${XDG_CACHE_HOME:-$HOME/.cache}
postgres=$(compgen -G "/usr/lib/postgresql/*/bin" | tail -n 1)

as_postgres() {
  local -a as=()
  if (($(id -u) == 0)); then as=(runuser -u postgres --); fi
  (cd / && PGHOST=$work/pg "${as[@]}" "$postgres/$1" "${@:2}")
}

finish() {
  if [[ -e $work/pg/data/postmaster.pid ]]; then as_postgres pg_ctl -s -D "$work/pg/data" -m immediate stop; fi
  "$root/scripts/quorum.sh" stop >/dev/null
  rm -rf "$work"
}
trap finish EXIT

make_dumps() {
  chmod 755 "$work"
  mkdir -m 777 "$work/pg"
  as_postgres initdb -D "$work/pg/data" --no-sync >/dev/null
  as_postgres pg_ctl -s -D "$work/pg/data" -l "$work/pg/log" -o "-k $work/pg -h '' -F" start
  as_postgres pgbench -q -i -s "${SCALE:-10}" postgres 2>/dev/null
  for night in 1 2 3 4 5 6 7; do
    as_postgres pg_dump postgres >"$work/dump$night"
    as_postgres pgbench -n -t 20 postgres >/dev/null
  done
  as_postgres pg_ctl -s -D "$work/pg/data" stop
}

dfs() { "$DFS_HOME/dfs" -q "$@"; }
now() { date +%s%3N; }

# series NAME 'POLICY FLAGS' SOURCE... stores the sources one after the other, with both.
series() {
  local name=$1 dir=/${1// /-} source began ours theirs last bytes stored
  local -a flags
  read -ra flags <<<"$2"
  shift 2
  dfs mkdir "$dir"
  dfs policy set "$dir" "${flags[@]}" >/dev/null
  restic -q init --no-cache -r "$work/restic$dir"
  find "$@" -type f -exec cat {} + >/dev/null # or only the first of the two would read from the disk
  began=$(now)
  for source; do
    last=$(now)
    dfs put -r "$source" "$dir/$last"
  done
  ours=$(($(now) - began)) last=$(($(now) - last)) began=$(now)
  for source; do restic -q backup --no-cache -r "$work/restic$dir" "$source"; done
  theirs=$(($(now) - began))
  bytes=$(du -sblc --apparent-size "$@" | tail -n 1 | cut -f 1)
  stored=$(dfs --json policy show "$dir" | jq '.stored_bytes / .replication | floor')
  printf '%-22s %9d %9d %10d %8d %9d %8d\n' "$name" $((bytes >> 10)) $((stored >> 10)) "$(($(du -sb "$work/restic$dir" | cut -f 1) >> 10))" "$ours" "$theirs" "$last"
}

if (($# == 0)); then
  git -C "$root" archive d605056 >"$work/old.tar"
  git -C "$root" archive HEAD >"$work/new.tar"
  set -- "$work/old.tar" "$work/new.tar"
fi
make_dumps
head -c 256M /dev/urandom >"$work/random"
head -c 64M "$work/random" >"$work/part"
{ head -c 20M "$work/part" && echo one && head -c 40M "$work/part" | tail -c 20M && echo two && tail -c 24M "$work/part"; } >"$work/edited"
"$root/scripts/quorum.sh" start >/dev/null
eval "$("$root/scripts/quorum.sh" env)"

both='--compression zstd --dedup on'
printf '%-22s %9s %9s %10s %8s %9s %8s\n' series KiB "ours KiB" "restic KiB" "ours ms" "restic ms" "last ms"
series "Go source" '--compression zstd' "$(realpath "$(go env GOROOT)/src")"
series "seven dumps" "$both" "$work"/dump?
series "two releases" "$both" "$1" "$2"
series "random plain" '--compression off' "$work/random"
series "random compressed" '--compression zstd' "$work/random"
series "random twice" '--dedup on' "$work/random" "$work/random"
series "two insertions" '--dedup on' "$work/part" "$work/edited"
echo "Our KiB are those of one of three replicas; the times include all three. The last column is our last upload alone."
