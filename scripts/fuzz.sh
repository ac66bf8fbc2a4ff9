#!/usr/bin/env bash
# Run every fuzz target of the repository for a while.
#
#   scripts/fuzz.sh [TIME]     TIME as for `go test -fuzztime`: 3m, or 20000x
#
# FUZZ_TARGETS, a regular expression, picks some of them.
#
# FUZZ_QUICK=1 mutates the seeds without coverage guidance, a package on each core. It
# reuses what `make test` has compiled; with guidance, every library is compiled again.
#
# A count ends by itself. A time ends by a deadline, and Go's fuzzer sometimes
# calls its own deadline a failure (golang.org/issue/75804) without having
# found anything: that alone is not a finding.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

export time=${1:-20000x}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cache=$(${GO:-go} env GOCACHE)/fuzz/$(${GO:-go} list -m)
cores=$(getconf _NPROCESSORS_ONLN)
if [[ -n ${FUZZ_QUICK:-} ]]; then
  instrument="" packages_at_once=$cores workers=1
else
  instrument=-fuzz=. packages_at_once=1 workers=$cores
fi
export work cache instrument workers

# fuzz DIRECTORY TARGET... does what `go test -fuzz` does, but links a package once for all its targets.
fuzz() {
  local dir=$1 binary=$work/$$.test log=$work/$$.log target
  shift
  ${GO:-go} test "./$dir" -c ${instrument:+"$instrument"} -vet off -ldflags '-s -w' -o "$binary" || return
  for target; do
    if ! (cd "$dir" && "$binary" -test.run '^$' -test.fuzz "^$target\$" -test.fuzztime "$time" -test.parallel "$workers" \
      -test.fuzzminimizetime 200x -test.fuzzcachedir "$cache/$dir") >"$log" 2>&1 && ! only_deadline "$log"; then
      echo "== $target in $dir FAILED"
      cat "$log"
      return 1
    fi
    echo "== $target in $dir: $(grep -E '^fuzz: elapsed' "$log" | tail -n 1)"
  done
  rm "$binary"
}

# The line in which a target logs its seed is no finding.
only_deadline() {
  local findings
  findings=$(grep -E 'Failing input|panic:|_test\.go:' "$1" | grep -v ': to repeat: go test ')
  grep -q 'context deadline exceeded' "$1" && [[ -z $findings ]]
}
export -f fuzz only_deadline

git ls-files '*_test.go' | xargs grep -oE '^func Fuzz[A-Za-z0-9_]*' | sed 's|/[^/]*:func | |' |
  awk -v pick="${FUZZ_TARGETS:-.}" '$2 ~ pick { of[$1] = of[$1] " " $2 } END { for (dir in of) print dir of[dir] }' | sort |
  xargs -r -L 1 -P "$packages_at_once" bash -c 'fuzz "$@"' fuzz
