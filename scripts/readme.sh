#!/usr/bin/env bash
# Runs the section "Three NameNodes" of README.md as it is written, in a directory that stands in for
# the checkout. Where it can have a network of its own, a cluster on the same ports does not matter.
set -uo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
command -v curl >/dev/null || { echo "SKIPPED: the README needs curl"; exit 0; }
if [[ ${1:-} != isolated ]] && unshare --map-root-user --net ip link set lo up 2>/dev/null; then
  go -C "$root" list -deps ./cmd/dfs >/dev/null || exit # it downloads the modules; that network has no way out
  # shellcheck disable=SC2016 # that shell expands it
  exec unshare --map-root-user --net sh -c 'ip link set lo up && exec "$0" isolated' "$root/scripts/readme.sh"
fi
source "$root/scripts/console.sh"

work=$(mktemp -d)
ln -s "$root/README.md" "$root/scripts" "$work"
unset "${!DFS_@}" SECURE NAMENODES DATANODES {NAME,DATA}NODE_FLAGS http_proxy
GOENV=$(go env GOENV) # it lies in the directory of the logins, which the next line hides
export GOENV XDG_CONFIG_HOME=$work/config
export DFS_STALL_TIMEOUT=100s # or an upload to a busy disk may report a replica that it did not wait for
cd "$work" || exit

clean_up() {
  local code=$?
  ((code == 0)) || tail -n 5 run/*.log >&3
  scripts/quorum.sh stop
  rm -rf "$work"
  exit "$code"
}
exec 3>&2
trap clean_up EXIT

play README.md

# The page ends with a stop. The removed NameNode still has its meta-dir, and must not count again.
started=$(scripts/quorum.sh start 2>&1)
if [[ $started != *$'\n3 NameNodes and 3 DataNodes are running'*$'\nNot in the Raft group: '"${old:?}"$'\n'* ]]; then
  printf 'a second start, after %s was removed, printed:\n%s\n' "$old" "$started" >&2
  exit 1
fi
status=$(scripts/quorum.sh status)
if [[ $(grep 'not in the Raft group' <<<"$status" | cut -d ' ' -f 1) != "$old" ]]; then
  printf 'the status, after %s was removed, is:\n%s\n' "$old" "$status" >&2
  exit 1
fi
run/client cat /docs/README.md | cmp - README.md

# It is not started as it is, but joins again with a new meta-dir.
scripts/quorum.sh kill "$old" 2>/dev/null || true # it exits by itself, too
if refusal=$(scripts/quorum.sh start-one "$old" 2>&1) || [[ $refusal != *"was removed from the Raft group"* ]]; then
  printf 'start-one of the removed %s printed:\n%s\n' "$old" "$refusal" >&2
  exit 1
fi
mv "run/$old" run/removed
waits=$(scripts/quorum.sh start-one "$old")
read -ra join <<<"${waits#*waits for: dfs }"
run/client "${join[@]}"

# The same holds for one that has joined later.
run/client admin remove nn4
scripts/quorum.sh kill nn4 2>/dev/null || true
if refusal=$(scripts/quorum.sh start-one nn4 2>&1) || [[ $refusal != *"was removed from the Raft group"* ]]; then
  printf 'start-one of the removed nn4 printed:\n%s\n' "$refusal" >&2
  exit 1
fi
