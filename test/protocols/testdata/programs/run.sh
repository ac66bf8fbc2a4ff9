#!/usr/bin/env bash
# Drives one program for TestProgramsAgainstEvents.
#
#   run.sh PROGRAM prepare|work DIR STATE
#
# DIR is on the mount and STATE is local. PROGRAM.sh defines some of the functions below. The file STATE/done has the
# last step that the program was told is durable. Work begins by checking those steps, and ends when STATE/stop exists.
set -euo pipefail
dir=$3 state=$4

prepare() { :; } # once
start() { :; }   # as after a reboot
check() { :; }   # steps 1 to $1 are whole
step() { :; }    # does step $1
stop() { :; }

# shellcheck source=/dev/null
. "$(dirname "$0")/$1.sh"
trap 'echo "line $LINENO: $BASH_COMMAND has failed" >&2' ERR
set -o errtrace

cd "$state"
if [[ $2 == prepare ]]; then
  mkdir "$dir"
  prepare
  echo 0 >"$state/done"
  exit
fi

n=$(<"$state/done")
start
check "$n"
until [[ -e $state/stop ]]; do
  n=$((n + 1))
  step "$n"
  echo "$n" >"$state/next"
  mv "$state/next" "$state/done"
  sleep 0.3
done
check "$n"
stop
