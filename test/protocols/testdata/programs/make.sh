# shellcheck shell=bash disable=SC2154
# make builds what has changed, and nothing else.

prepare() {
  # shellcheck disable=SC2016 # these are variables of make
  printf 'result: source\n\tcp source $(CURDIR)/partial\n\tmv partial result\n' >"$dir/Makefile"
  step 0
}

start() { cd "$dir" || return; }

step() {
  echo "$1" >"$dir/source"
  make -s -C "$dir"
  [[ $(<"$dir/result") == "$1" ]]
  make -q -s -C "$dir"
}

check() { (($(<"$dir/result") >= $1)); }
