#!/usr/bin/env bash
# Tests the Debian package on Debian 12's own kernel, systemd and Docker, in an emulated machine that boots, reboots and
# loses its power. Nothing is installed on this machine.
#
# PARTS chooses among: kernel pause unit boots docker. SYSTEM names a directory that keeps Debian from one run to the next.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=scripts/release/lib.sh
. scripts/release/lib.sh
# shellcheck source=scripts/packages/lib.sh
. scripts/packages/lib.sh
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

# make_system installs Debian. Its kernel has the drivers of the disk built in, so it needs no initial RAM disk.
make_system() {
  INITRD=No mmdebstrap --quiet --variant=essential --dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/locale/*' \
    --include=linux-image-cloud-amd64,systemd-sysv,udev,mount,e2fsprogs,iproute2,openssh-server,rsync,docker.io,apparmor bookworm "$system"
  # A test starts what it needs.
  rm -rf "$system"/etc/systemd/system/{multi-user,sockets,timers,sysinit}.target.wants
  chroot "$system" systemctl --quiet enable ssh systemd-networkd remote-fs.target
  chroot "$system" systemctl --quiet mask getty.target systemd-logind ldconfig systemd-journal-catalog-update
  printf '[Match]\nName=eth0\n[Network]\nAddress=10.8.0.2/24\nLinkLocalAddressing=no\nIPv6AcceptRA=no\n' >"$system/etc/systemd/network/eth0.network"
  printf '127.0.0.1 localhost\n10.8.0.1 host1\n10.8.0.2 guest\n' >"$system/etc/hosts"
  echo guest >"$system/etc/hostname"
  echo 'UsePAM no' >"$system/etc/ssh/sshd_config.d/quick.conf"
  : >"$system/etc/resolv.conf"
}

# make_files builds what the guest has in /root: the package, the tests, and what the Dockerfile copies.
make_files() {
  build_static . ./cmd/dfs "$dist/dfs-linux-amd64"
  licenses "$dist/dfs-linux-amd64" >"$dist/LICENSES.txt"
  COMPRESSION=0 deb "$dist" amd64 "$dist/dfs-linux-amd64"
  : >"$dist/dfs-csi-linux-amd64" # the suite packages runs the driver of the image
  "$GO" test -c -vet=off -o "$work/files/faces.test" ./test/faces
  cp -r --parents .dockerignore packaging/container "$work/files"
  ssh-keygen -q -t ed25519 -N '' -f "$work/key"
  install -D -m 600 "$work/key.pub" "$work/files/.ssh/authorized_keys"
}

step "build Debian and the package"
[[ -e $system/vmlinuz ]] || make_system &
making=$!
make_files
wait "$making"
work=$work system=$system dfs=$dist/dfs-linux-amd64 scripts/guest/tests.sh
step "done"
