#!/usr/bin/env bash
# Builds dfs into a directory for demo.sh and quorum.sh, and says on standard error how far it is.
#
#   build.sh DIR [PACKAGE...]    DIR is an absolute path; the packages are more programs
set -euo pipefail
dir=$1
shift
cd -P "$(dirname "${BASH_SOURCE[0]}")/.."
command -v go >/dev/null || { echo "Go is not installed; see https://go.dev/dl" >&2; exit 1; }

# progress TOTAL counts the packages that 'go build -v' names, and passes all other lines on.
progress() {
  local line compiled=0 said=$SECONDS
  while IFS= read -r line; do
    if [[ ! $line =~ ^[a-z][^[:space:]:]*$ ]]; then
      echo "$line"
      continue
    fi
    compiled=$((compiled + 1))
    if ((SECONDS - said >= 10)); then
      echo "  ${SECONDS}s: $compiled of at most $1 packages, now $line"
      said=$SECONDS
    fi
  done
}

build() {
  if command -v make >/dev/null; then
    # These are the flags of 'make test', which then finds all this in the build cache.
    make -s quick-build BUILD_FLAGS="-v -o '$dir/' $*"
  else
    go build -v -o "$dir/" "$@" ./cmd/dfs
  fi
}

exec >&2
echo "Building dfs. The first time, Go downloads and compiles its libraries: about three minutes on two cores."
total=$(go list -deps ./cmd/dfs | wc -l)
build "$@" 2>&1 | progress "$((total))"
echo "Built in ${SECONDS}s."
