# shellcheck shell=bash disable=SC2154
# git commits in its working directory.

export GIT_CONFIG_GLOBAL=/dev/null

prepare() {
  git init -q --template= -b main "$dir"
  git -C "$dir" config user.name tester
  git -C "$dir" config user.email tester@example.com
  git -C "$dir" config core.fsync all
}

start() {
  cd "$dir" || return
  find .git -name '*.lock' -delete # as git asks after a crash
}

step() {
  echo "$1" >"file-$1"
  git add "file-$1"
  git commit -q --allow-empty -m "step $1"
}

check() {
  git fsck --no-progress --no-dangling 2>"$state/fsck" || { cat "$state/fsck" >&2 && false; }
  (($1 == 0)) || [[ $(git show "HEAD:file-$1") == "$1" ]]
}
