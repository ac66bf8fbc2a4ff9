#!/usr/bin/env bash
# Restores one file from an off-site archive in a local directory, with zstd, jq and GNU dd alone.
# It does not check the data; `sha256sum packs/*` must print each pack's name. For an encrypted
# archive, first decrypt its objects into a copy, with `age --decrypt`.
set -euo pipefail
(($# == 3 || $# == 4)) || { echo "usage: $0 ARCHIVE PATH OUTPUT [POINT]" >&2; exit 2; }
archive=$1 path=$2 output=$3

points=("$archive"/points/"${4:-}"*)
page=$(zstd -dc <"${points[-1]}" | jq -r --arg path "$path" '[.pages[] | select(.first <= $path)][-1].name')
entry=$(zstd -dc <"$archive/pages/$page" | jq -c --arg path "$path" 'select(.path == $path and .type == "file")')
[[ $entry ]] || { echo "${points[-1]} has no file $path" >&2; exit 1; }

# All holes at first.
dd if=/dev/null of="$output" conv=excl oflag=seek_bytes seek="$(jq '.size // 0' <<<"$entry")" status=none
jq -r '.content[]? | "\(.pack) \(.offset) \(.length) \(.skip) \(.size) \(.at)"' <<<"$entry" |
  while read -r pack offset length skip size at; do
    dd if="$archive/packs/$pack" iflag=skip_bytes,count_bytes skip="$offset" count="$length" bs=1M status=none | zstd -dc | {
      dd of="$output" iflag=skip_bytes,count_bytes,fullblock skip="$skip" count="$size" oflag=seek_bytes seek="$at" conv=notrunc bs=1M status=none
      dd of=/dev/null bs=1M status=none # the rest of the blob
    }
  done
