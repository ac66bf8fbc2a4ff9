#!/usr/bin/env bash
# Runs the console blocks of docs/tutorial.md in one shell, with the program DFS. Each command must
# print what the page shows, where "..." stands for any text and runs of spaces count as one.
set -uo pipefail
(($# == 1)) || { echo "usage: $0 DFS" >&2; exit 2; }
page=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)/docs/tutorial.md
for tool in aws fusermount3; do
  command -v "$tool" >/dev/null || { echo "SKIPPED: the tutorial needs $tool"; exit 0; }
done
[[ -w /dev/fuse ]] || { echo "SKIPPED: the tutorial needs /dev/fuse"; exit 0; }

work=$(mktemp -d)
mkdir "$work/bin"
ln -s "$(realpath "$1")" "$work/bin/dfs"
unset "${!AWS_@}" "${!DFS_@}" "${!XDG_@}"
export HOME=$work PATH=$work/bin:/usr/bin:$PATH AWS_EC2_METADATA_DISABLED=true
export DFS_STALL_TIMEOUT=100s # or an upload to a busy disk may report a replica that it did not wait for
cd "$work" || exit

clean_up() {
  local code=$?
  ((code == 0)) || tail -n 5 "$work/output" "$work"/*/*.log >&3
  exec 2>/dev/null # bash tells of everybody who is killed
  fusermount3 -uz "$work"/*/mnt
  # shellcheck disable=SC2046 # one word for each process
  kill -KILL $(jobs -p)
  wait
  rm -rf "$work"
  exit "$code"
}
exec 3>&2
trap clean_up EXIT

# The page waits with 'until ...; do sleep 1; done'. Here that ends.
sleep() {
  ((SECONDS < 300)) || { echo "tutorial: waited in vain in: $typed" >&3; exit 1; }
  command sleep "$@"
}

squeeze() { tr -s ' ' | sed 's/ $//'; }

# check runs $typed, and compares its output with $shown.
check() {
  local got pattern
  eval "$typed" >"$work/output" 2>&1 </dev/null
  # Any command says so when a request takes two seconds, as on a busy disk.
  got=$(sed '/^dfs: no NameNode responds yet /d' "$work/output" | squeeze)
  pattern=$(squeeze <<<"$shown" | sed 's/[][*?\\(|)]/\\&/g; s/\.\.\./*/g')
  # shellcheck disable=SC2053 # it is a pattern
  [[ $got == $pattern ]] && return
  printf 'tutorial: %s\n--- printed\n%s\n--- the page shows\n%s' "$typed" "$got" "$shown" >&2
  exit 1
}

mapfile -t lines < <(sed -n '/^```console$/,/^```$/p' "$page")
typed="" shown="" count=0
for line in "${lines[@]}"; do
  if [[ $line != '$ '* && $line != '```'* ]]; then
    shown+=$line$'\n'
    continue
  fi
  if [[ $typed ]]; then
    check
    count=$((count + 1))
  fi
  typed="" shown=""
  if [[ $line == '$ '* ]]; then typed=${line#'$ '}; fi
done
((count > 0)) || { echo "tutorial: the page has no commands" >&2; exit 1; }
echo "the $count commands of the tutorial print what it shows (${SECONDS}s)"
