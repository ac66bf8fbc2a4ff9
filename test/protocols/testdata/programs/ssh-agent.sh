# shellcheck shell=bash disable=SC2154
# ssh-agent has its socket and its key behind a symbolic link, as in a home directory with dotfiles.

export SSH_AUTH_SOCK=$dir/.ssh/socket

prepare() {
  mkdir -m 700 "$dir/dotfiles"
  ln -s dotfiles "$dir/.ssh"
  ssh-keygen -q -t ed25519 -N '' -f "$dir/.ssh/key"
}

start() {
  rm -f "$SSH_AUTH_SOCK"
  ssh-agent -a "$SSH_AUTH_SOCK" >/dev/null
  ssh-add -q "$dir/.ssh/key"
}

step() { ssh-add -T "$dir/.ssh/key.pub"; }
