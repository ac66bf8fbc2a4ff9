# shellcheck shell=bash
# The guest at 10.8.0.2, and a server outside it at 10.8.0.1, which it knows as host1. All but make_system comes after isolate.
# shellcheck disable=SC2154 # run.sh exports them

# make_system PACKAGE... installs Debian. Its kernel has the drivers of the disk built in, so it needs no initial RAM disk.
make_system() {
  INITRD=No mmdebstrap --quiet --variant=essential --dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/locale/*' \
    --include="linux-image-cloud-amd64 systemd-sysv udev mount e2fsprogs iproute2 openssh-server $*" bookworm "$system"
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

# make_disk FUNCTION calls that with the root of a copy of the system, which has $work/files in /root. What it installs
# there is installed much faster than under emulation.
make_disk() {
  local root=/run/root
  mkdir "$root"{,.upper,.scratch}
  mount -t overlay overlay -o "lowerdir=$system,upperdir=$root.upper,workdir=$root.scratch" "$root"
  cp -a "$work/files/." "$root/root"
  "$1" "$root"
  mkfs.ext4 -q -d "$root" "$work/disk" 4G >/dev/null
}

make_network() {
  ip tuntap add guest mode tap
  ip address add 10.8.0.1/24 dev guest
  ip link set guest up
}

connect() {
  ssh -F none -i "$work/key" -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=error \
    -o ConnectTimeout=30 -o ControlMaster=auto -o ControlPath=/run/guest.ssh -o ControlPersist=yes "$@"
}

# there SCRIPT runs that in the guest as root, until its first error.
there() { connect root@10.8.0.2 "set -eo pipefail; $1"; }

# put FILE writes the standard input to a file of the guest.
put() { there "cat >$1"; }

# power_on returns when the guest takes logins of root. Its process ends at a reboot.
# The kernel's check of its timer would panic where this machine is busy.
power_on() {
  [[ -p /run/monitor.in ]] || mkfifo /run/monitor.{in,out}
  qemu-system-x86_64 -accel tcg -cpu Westmere -smp 1 -m 2048 -nodefaults -display none -no-reboot -kernel "$system/vmlinuz" \
    -append 'root=/dev/nvme0n1 rootwait rw console=ttyS0 net.ifnames=0 mitigations=off no_timer_check cryptomgr.notests quiet' \
    -drive "file=$work/disk,format=raw,if=none,id=disk,cache=unsafe" -device nvme,serial=1,drive=disk -device virtio-rng-pci \
    -nic tap,ifname=guest,script=no,downscript=no,model=virtio-net-pci -serial "file:$work/console" \
    -monitor pipe:/run/monitor -daemonize -pidfile /run/qemu.pid
  qemu=$(</run/qemu.pid)
  patience=600 await there true
}

# monitor COMMAND is one of QEMU's. The clocks of the guest stand still from stop to cont.
monitor() { echo "$1" >/run/monitor.in; }

hang_up() { connect -O exit root@10.8.0.2 2>/dev/null || true; }

is_off() { ! kill -0 "$qemu"; }

# reboot_guest asks systemd itself, and so passes over the inhibitors of logind.
reboot_guest() { reboot_with 'systemctl --no-block --job-mode replace-irreversibly start reboot.target'; }

reboot_with() {
  there "$1" || true # the connection may end first
  hang_up
  await is_off
  power_on
}

# start_outside FLAG... founds the cluster the first time, with these flags.
start_outside() {
  local flags=(--init --advertise 10.8.0.1 "$@")
  [[ ! -e $work/outside ]] || flags=()
  "$dfs" server --dir "$work/outside" --quiet "${flags[@]}" </dev/null >>"$work/outside.log" 2>&1 &
  outside=$!
  await "$dfs" server ready --dir "$work/outside"
}

# dfs_outside ARGUMENT... is the command line of that cluster's admin.
# shellcheck disable=SC1091 # the server writes it
dfs_outside() (. "$work/outside/env" && exec "$dfs" "$@")

# cut_power ends both machines. The guest loses its caches, but keeps all that has reached its disk.
cut_power() {
  kill -KILL "$qemu" "$outside"
  wait "$outside" 2>/dev/null || true
  hang_up
  await is_off
}

# show_logs is for the end of a run that has failed.
show_logs() {
  tail -n 20 "$work/console" "$work/outside.log" || true
  there 'journalctl --no-pager --lines 60' || true
  [[ ! -s $work/container ]] || there "docker logs --tail 30 $(<"$work/container")" || true
}
