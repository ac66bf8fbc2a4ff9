#!/usr/bin/env bash
# Three servers on this machine: a file goes in, the leader is killed, and the same file comes out.
# It uses the ports 8110 to 8133, and leaves nothing behind. DFS_BINARY spares it the build.
set -euo pipefail

work=$(mktemp -d)
declare -A pid=()

clean_up() {
  local code=$?
  ((code == 0)) || tail -n 5 "$work"/*.log >&2 || true
  exec 2>/dev/null # bash reports each process that is killed
  kill -KILL "${pid[@]}" || true
  wait
  rm -rf "$work"
  exit "$code"
}
trap clean_up EXIT

show() { printf '\n$ %s\n' "$*"; }
run() { show "$@" && "$@"; }

# start NAME PORT FLAG... starts a server. On three machines, only --dir and FLAG... are needed.
start() {
  local command=(dfs server "${@:3}" --dir "$1" --id "$1" --advertise localhost --port-base "$2")
  show "${command[@]}" '&'
  "${command[@]}" >"$1.log" 2>&1 &
  pid[$1]=$!
  await test -s "$1/env"
}

await() {
  local deadline=$((SECONDS + 120))
  until "$@" >/dev/null 2>&1; do
    kill -0 "$!" 2>/dev/null || { echo "demo.sh: a server has exited" >&2; exit 1; }
    ((SECONDS < deadline)) || { echo "demo.sh: timed out waiting for: $*" >&2; exit 1; }
    sleep 0.5
  done
}

if [[ ${DFS_BINARY:-} ]]; then
  ln -s "$(realpath "$DFS_BINARY")" "$work/dfs"
else
  "$(dirname "${BASH_SOURCE[0]}")/build.sh" "$work"
fi
cd "$work"
unset "${!DFS_@}" "${!XDG_@}" # no settings or logins of another cluster
export HOME=$work PATH=$work:$PATH

echo "Starting three servers. The rest takes about ten seconds."
start s1 8110 --init
start s2 8120 --join-file s1/join-token
start s3 8130 --join-file s1/join-token
run . s1/env
await dfs admin upgrade-check s1 # passes once all three vote
await dfs status

head -c 16M /dev/urandom >in.bin
run dfs upload --no-progress in.bin /s3/data/file.bin
run dfs admin server ls

leader=$(dfs admin server ls | awk '$4 == "leader" { print $1 }')
show "kill -KILL ${pid[$leader]}    # $leader, the leader"
{ kill -KILL "${pid[$leader]}" && wait "${pid[$leader]}"; } 2>/dev/null || true
unset "pid[$leader]"

run dfs download --no-progress /s3/data/file.bin out.bin
run cmp in.bin out.bin
printf '\nThe file survived the loss of %s. For a cluster that stays, see docs/tutorial.md.\n' "$leader"
