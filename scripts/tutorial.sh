#!/usr/bin/env bash
# Runs the console blocks of docs/tutorial.md in one shell, with the program DFS.
set -uo pipefail
(($# == 1)) || { echo "usage: $0 DFS" >&2; exit 2; }
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
source "$root/scripts/console.sh"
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

play "$root/docs/tutorial.md"
