#!/usr/bin/env bash
# Runs all drills, or those that are named, DFS_LANES (4) at a time; before that it makes
# sure that no line of the pages goes unrun.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
pages=(docs/operations.md docs/security.md)
page="${pages[0]} or ${pages[1]}"

fail() { echo "drills: $*" >&2; exit 1; }

for tool in jq curl go flock; do
  command -v "$tool" >/dev/null || fail "$tool is not installed, and the drills need it"
done

mapfile -t drills < <(sed -n 's/^<!-- drill: \(.*\) -->$/\1/p' "${pages[@]}" | awk '!seen[$0]++')
for drill in "${drills[@]}"; do
  [[ -x scripts/drills/$drill ]] || fail "$page has lines for a drill $drill; there is no scripts/drills/$drill that can be run"
done
for file in scripts/drills/*; do
  name=${file##*/}
  [[ $name == *.sh || " ${drills[*]} " == *" $name "* ]] || fail "$page has no <!-- drill: $name -->"
done
unmarked=$(awk '/^```sh/ && before !~ /^<!-- drill: .* -->$/ { print FNR } { before = $0 }' "${pages[@]}" | paste -sd ' ')
[[ -z $unmarked ]] || fail "$page has lines that no drill runs, in the blocks at line $unmarked"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export DFS_BINARY=${DFS_BINARY:-$work/dfs} DFS_LOAD_BINARY=${DFS_LOAD_BINARY:-$work/load}
[[ -x $DFS_BINARY ]] || go build -o "$DFS_BINARY" ./cmd/dfs
[[ -x $DFS_LOAD_BINARY ]] || go build -C test/outside -o "$DFS_LOAD_BINARY" ./load

if (($#)); then drills=("$@"); fi

# lane N runs the drills that no other lane has taken, on ports of its own: drills wait more
# than they work.
lane() {
  local drill
  export DFS_HTTP_BASE=$((${DFS_HTTP_BASE:-28000} + 10 * $1)) DFS_RAFT_BASE=$((${DFS_RAFT_BASE:-27000} + 10 * $1)) DFS_DATA_BASE=$((${DFS_DATA_BASE:-29000} + 10 * $1))
  for drill in "${drills[@]}"; do
    mkdir "$work/$drill.taken" 2>/dev/null || continue
    if scripts/drills/"$drill" >"$work/$drill.log" 2>&1; then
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
  while read -r drill; do sed -n "/^$drill: /,/^--- /p" "$work/$drill.log" | sed '/^--- /d; 20q'; done <"$work/failed"
  fail "these have failed: $(paste -sd ' ' "$work/failed")"
fi
grep -h SKIPPED "$work"/*.log || true
echo "${#drills[@]} drills have ended without a failure (${SECONDS}s)"
