#!/usr/bin/env bash
# Deprecated: use scripts/bench.sh reduction.
set -euo pipefail
(($# == 0 || $# == 2)) || { echo "usage: $0 [OLD.tar NEW.tar]" >&2; exit 2; }
echo "$0 is deprecated; running scripts/bench.sh" >&2
if (($#)); then
  OLD_TAR=$(realpath "$1") NEW_TAR=$(realpath "$2")
  export OLD_TAR NEW_TAR
fi
exec "$(dirname "$0")/bench.sh" reduction
