#!/usr/bin/env bash
# Tests the Debian package on Debian 12's own kernel, systemd and Docker, in an emulated machine that boots, reboots and
# loses its power. Nothing is installed on this machine.
#
# PARTS chooses among: kernel accepted pause unit boots docker. SEEDS is how many fresh seeds the part accepted runs.
# SYSTEM names a directory that keeps Debian from one run to the next.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=scripts/release/lib.sh
. scripts/release/lib.sh
# shellcheck source=scripts/packages/lib.sh
. scripts/packages/lib.sh
# shellcheck source=scripts/guest/machine.sh
. scripts/guest/machine.sh
can "the guest" root mmdebstrap qemu-system-x86_64 mkfs.ext4 ssh dpkg-deb unshare ip curl || exit 0
if [[ $("$GO" env GOHOSTARCH) != amd64 ]]; then
  echo "SKIPPED: the guest needs a machine with amd64"
  exit 0
fi

work=$(mktemp -d -p "${TMPDIR:-/var/tmp}" dfs-guest.XXXXXX)
trap 'wait; rm -rf --one-file-system "$work"' EXIT
chmod 755 "$work"
unset "${!DFS_@}"
system=${SYSTEM:-$work/system}
dist=$work/files/dist

# make_files builds what the guest has in /root: the package, the tests, and what the Dockerfile copies.
make_files() {
  build_static . ./cmd/dfs "$dist/dfs-linux-amd64"
  licenses "$dist/dfs-linux-amd64" >"$dist/LICENSES.txt"
  COMPRESSION=0 deb "$dist" amd64 "$dist/dfs-linux-amd64"
  : >"$dist/dfs-csi-linux-amd64" # the suite packages runs the driver of the image
  "$GO" test -c -vet=off -o "$work/files/faces.test" ./test/protocols
  cp -r --parents .dockerignore packaging/container "$work/files"
  ssh-keygen -q -t ed25519 -N '' -f "$work/key"
  install -D -m 600 "$work/key.pub" "$work/files/.ssh/authorized_keys"
}

step "build Debian and the package"
[[ -e $system/vmlinuz ]] || make_system rsync docker.io apparmor &
making=$!
make_files
wait "$making"
work=$work system=$system dfs=$dist/dfs-linux-amd64 scripts/guest/tests.sh
step "done"
