# shellcheck shell=bash disable=SC2154
# A file watcher hears of every file that this machine writes.

start() {
  local line
  coproc watcher { inotifywait --monitor --event close_write --format %f "$dir" 2>&1; }
  until [[ ${line:-} == 'Watches established.' ]]; do read -r line <&"${watcher[0]}"; done
}

step() {
  local name
  echo "$1" >"$dir/$1"
  read -r name <&"${watcher[0]}"
  [[ $name == "$1" ]]
}

check() { (($1 == 0)) || [[ $(<"$dir/$1") == "$1" ]]; }
