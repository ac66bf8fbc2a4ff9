# shellcheck shell=bash
# What tutorial.sh and readme.sh share. Both set $work to a directory of their own.

squeeze() { tr -s ' ' | sed 's/ $//'; }

# check runs $typed, and compares its output with $shown.
check() {
  local got pattern
  eval "$typed" >"${work:?}/output" 2>&1 </dev/null
  # Any command says so when a request takes two seconds, as on a busy disk.
  got=$(sed -E '/^(dfs|client): no NameNode responds yet /d' "$work/output" | squeeze)
  pattern=$(squeeze <<<"$shown" | sed 's/[][*?\\(|)]/\\&/g; s/\.\.\./*/g')
  # shellcheck disable=SC2053 # it is a pattern
  [[ $got == $pattern ]] && return
  printf '%s: %s\n--- printed\n%s\n--- the page shows\n%s' "$page_name" "$typed" "$got" "$shown" >&2
  exit 1
}

# play PAGE runs the console blocks of a page in this shell. Each command must print what the page
# shows, where "..." stands for any text and runs of spaces count as one.
play() {
  local page_name=${1##*/} lines line typed="" shown="" count=0
  mapfile -t lines < <(sed -n '/^```console$/,/^```$/p' "$1")
  for line in "${lines[@]}"; do
    if [[ $line != '$ '* && $line != '```'* ]]; then
      shown+=$line$'\n'
      continue
    fi
    if [[ $typed ]]; then
      check
      count=$((count + 1))
    fi
    typed="" shown=""
    if [[ $line == '$ '* ]]; then typed=${line#'$ '}; fi
  done
  ((count > 0)) || { echo "$page_name has no commands" >&2; exit 1; }
  echo "the $count commands of $page_name print what it shows (${SECONDS}s)"
}
