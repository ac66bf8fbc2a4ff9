#!/usr/bin/env bash
# Runs drills, DFS_LANES (4) at a time; before that it makes sure that no line of the runbooks
# is without one.
#
#   run.sh            those for servers, and a few for separate daemons
#   run.sh daemons    all in daemons/
#   run.sh NAME...    these
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
daemon_steps=scripts/drills/daemon-steps.md
pages=(docs/*.md docs/runbooks/*.md "$daemon_steps")
runbooks=(docs/{access,migrate,security}.md docs/runbooks/*.md) # all their steps need a drill
few=(daemons/become-servers daemons/replace-namenode daemons/replace-datanode)

fail() { echo "drills: $*" >&2; exit 1; }

for tool in jq curl go flock; do
  command -v "$tool" >/dev/null || fail "$tool is not installed, and the drills need it"
done

mapfile -t drills < <(find scripts/drills -maxdepth 1 -type f ! -name '*.*' -printf '%P\n' | sort)
mapfile -t daemons < <(find scripts/drills/daemons -type f -printf 'daemons/%P\n' | sort)
for drill in "${drills[@]}" "${daemons[@]}"; do
  [[ -x scripts/drills/$drill ]] || fail "scripts/drills/$drill is not executable"
done
while read -r mark; do
  [[ -f scripts/drills/$mark ]] || grep -rqE "^ *(play|follow) $mark( +#.*)?$" scripts/drills ||
    fail "the pages have lines behind <!-- drill: $mark -->, and no drill plays them"
done < <(sed -n 's/^<!-- drill: \(.*\) -->$/\1/p' "${pages[@]}")
unmarked=$(awk '
  /^ +```console$|^```sh$/ && !marked { print FILENAME ":" FNR }
  /^[^ 0-9]/ { marked = /^<!-- drill: .* -->$/ }' "${runbooks[@]}" <(sed -n '/^## Start three servers$/,/^## /p' docs/install.md) | paste -sd ' ')
[[ -z $unmarked ]] || fail "no drill runs the blocks at $unmarked"
# shellcheck disable=SC2016 # the backticks are those of the page
tasks=$(sed -n '/^## Routine tasks$/,/^## /p' docs/reference/daemon-tasks.md | grep -o '`dfs [^`]*`' | tr -d '`') ||
  fail "docs/reference/daemon-tasks.md has no commands under \"Routine tasks\""
while read -r command; do
  grep -qF -- "\$ $command" "$daemon_steps" || fail "docs/reference/daemon-tasks.md has '$command', and $daemon_steps does not"
done <<<"$tasks"

case $* in
  "") drills+=("${few[@]}") ;;
  daemons) drills=("${daemons[@]}") ;;
  *) drills=("$@") ;;
esac

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/daemons"
export DFS_BINARY=${DFS_BINARY:-$work/dfs} DFS_LOAD_BINARY=${DFS_LOAD_BINARY:-$work/load}
[[ -x $DFS_BINARY ]] || go build -o "$DFS_BINARY" ./cmd/dfs
[[ -x $DFS_LOAD_BINARY ]] || go build -C test/outside -o "$DFS_LOAD_BINARY" ./load

# lane N runs the drills that no other lane has taken, on ports of its own: drills wait more
# than they work.
lane() {
  local drill
  export DFS_HTTP_BASE=$((${DFS_HTTP_BASE:-28000} + 10 * $1)) DFS_RAFT_BASE=$((${DFS_RAFT_BASE:-27000} + 10 * $1)) DFS_DATA_BASE=$((${DFS_DATA_BASE:-29000} + 10 * $1))
  for drill in "${drills[@]}"; do
    mkdir "$work/$drill.taken" 2>/dev/null || continue
    if timeout --foreground 15m scripts/drills/"$drill" >"$work/$drill.log" 2>&1; then
      flock "$work" cat "$work/$drill.log"
    else
      echo "$drill" >>"$work/failed"
    fi
  done
}
for ((number = 0; number < ${DFS_LANES:-4}; number++)); do lane "$number" & done
wait
if [[ -e $work/failed ]]; then
  # Last, since of a long output people see the end; and the reasons last of all.
  while read -r drill; do cat "$work/$drill.log"; done <"$work/failed"
  while read -r drill; do sed -n "\|^$drill: |,/^--- /p" "$work/$drill.log" | sed '/^--- /d; 20q'; done <"$work/failed"
  fail "these have failed: $(paste -sd ' ' "$work/failed")"
fi
grep -rh --include '*.log' SKIPPED "$work" || true
echo "${#drills[@]} drills have ended without a failure (${SECONDS}s)"
