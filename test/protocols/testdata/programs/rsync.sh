# shellcheck shell=bash disable=SC2154
# rsync copies a growing tree into the mount.

prepare() { mkdir "$state/tree"; }

step() {
  [[ -e $state/tree/$1 ]] || head -c 100000 /dev/urandom >"$state/tree/$1"
  rsync -a --delete "$state/tree/" "$dir/"
}

check() {
  local n
  for n in $(seq "$1"); do cmp "$state/tree/$n" "$dir/$n"; done
}
