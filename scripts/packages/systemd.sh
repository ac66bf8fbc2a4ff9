#!/usr/bin/env bash
# The life of the Debian package under a real systemd: install, start, store, upgrade, remove,
# purge, install again, read. Called by run.sh.
#
# systemd boots in a container whose root is an overlay of this machine's: what it writes stays in memory.
# shellcheck disable=SC2154 # run.sh exports them
set -euo pipefail
# shellcheck source=scripts/packages/lib.sh
. scripts/packages/lib.sh
can "the package under systemd" root systemd-nspawn /lib/systemd/systemd unshare nsenter ip pgrep curl || exit 0
if [[ -e /var/lib/dfs || -e /etc/dfs ]]; then
  echo "SKIPPED: the package under systemd needs a machine without /var/lib/dfs and /etc/dfs"
  exit 0
fi
isolate

root=/run/root
units=(dfs-namenode dfs-datanode dfs-gateway)

# inside COMMAND... runs as root in the container.
inside() { nsenter --all --target "$init" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root "$@"; }

find_init() { pgrep --parent "$nspawn" --exact systemd; }

boot() {
  mkdir -p "$work"/{disk,backup}
  make_root "$root"
  echo '127.0.0.1 localhost' >"$root/etc/hosts"

  group=$(make_cgroup)
  trap halt EXIT
  (
    echo 0 >"$group/cgroup.procs"
    exec systemd-nspawn --quiet --directory "$root" --machine dfs --register=no --keep-unit --link-journal=no --resolv-conf=off --timezone=off \
      --console=passive --bind "$work/disk:/disk1" --bind "$work/backup:/backup" --bind-ro "$package:/dfs-go.deb" --boot -- --unit=basic.target
  ) >"$work/console" 2>&1 &
  nspawn=$!
  await find_init
  init=$(find_init)
  await inside systemctl is-active basic.target
}

halt() {
  local code=$?
  ((code == 0)) || inside journalctl --no-pager --lines 60 || tail -n 20 "$work/console"
  kill -KILL "${init:-$nspawn}" # the container ends with its first process
  wait "$nspawn" 2>/dev/null || true
  await find "$group" -depth -type d -delete
  exit "$code"
}

state() { inside systemctl show --value --property "$1" "${units[@]}" | xargs; }

install_package() {
  inside dpkg --install /dfs-go.deb >"$work/dpkg.log" 2>&1 || fail "$(cat "$work/dpkg.log")"
}

# configure puts a disk and the backups outside of /var/lib/dfs, and turns on all that writes somewhere.
configure() {
  inside install -d -o dfs -g dfs /disk1/dfs /backup/dfs
  inside sed -i 's|# backup-dir|backup-dir|; s|# audit-file|audit-file|; s|# webdav.*|webdav: :80|; s|# sftp|sftp|; s|^    - /var/lib/dfs/data|&\n    - /disk1/dfs|' \
    /etc/dfs/{namenode,datanode,gateway}.yaml
  inside sh -c 'echo "  backup-interval: 1s" >>/etc/dfs/namenode.yaml'
  # The port of WebDAV needs what docs/install.md says.
  inside mkdir -p /run/systemd/system/dfs-gateway.service.d
  printf '[Service]\nCapabilityBoundingSet=CAP_NET_BIND_SERVICE\nAmbientCapabilities=CAP_NET_BIND_SERVICE\n' |
    inside tee /run/systemd/system/dfs-gateway.service.d/port.conf >/dev/null
  inside systemctl daemon-reload
}

start() {
  inside systemctl --quiet enable --now "${units[@]}"
  await inside curl -fsS http://localhost:9000/ready
}

# stored prints the checksums of all that has to survive.
stored() { inside sh -c 'find /var/lib/dfs /disk1 /backup /etc/dfs/secret -type f | sort | xargs sha256sum'; }

step boot
boot

step "to install starts nothing"
install_package
[[ $(state ActiveState) == "inactive inactive inactive" && $(state UnitFileState) == "disabled disabled disabled" ]] || fail "$(state ActiveState), $(state UnitFileState)"
said=$(inside systemd-analyze verify --man=no "${units[@]/%/.service}" dfs.service dfs-{mount,placeholder}@photos.service dfs-offsite@vault.service 2>&1) || fail "$said"
[[ $said != *dfs-* ]] || fail "$said"
manual=$(inside zcat /usr/share/man/man1/dfs-namenode.1.gz)
[[ $manual == *meta-dir* ]] || fail "the manual of dfs namenode has no flags"
inside bash -n /usr/share/bash-completion/completions/dfs

step "without a secret a daemon says so"
inside systemctl start dfs-namenode
await inside journalctl --unit dfs-namenode --grep '/etc/dfs/secret cannot be read'
inside systemctl stop dfs-namenode

step "start by the units, and store"
inside sh -c 'dfs secret new > /etc/dfs/secret'
configure
for role in namenode datanode gateway; do inside dfs config check "/etc/dfs/$role.yaml"; done
start
head -c 9000000 /dev/urandom >"$work/file"
inside dfs put --quiet --replication 1 - /s3/bucket/file <"$work/file"
eval "$(inside sh -c 'dfs admin key new app --grant write:/s3 >/dev/null && dfs admin key show app --s3')"
by_s3() { inside curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -H x-amz-content-sha256:UNSIGNED-PAYLOAD http://localhost:9100/bucket/file | cmp - "$work/file"; }
await by_s3
await inside sh -c 'ls /backup/dfs/*.dfsbackup && test -s /var/log/dfs/namenode-audit.json -a -s /var/log/dfs/gateway-audit.json'
inside test -s /disk1/dfs/identity.json -a -s /var/lib/dfs/gateway/sftp_host_key

step "a daemon that crashes is started again"
inside systemctl kill --signal QUIT dfs-namenode
restarted() { [[ $(inside systemctl show --value --property NRestarts dfs-namenode) != 0 ]]; }
await restarted
await by_s3

step "the daemons are confined"
daemons=$(state MainPID)
for pid in $daemons; do
  status=$(inside cat "/proc/$pid/status")
  [[ $status == *$'NoNewPrivs:\t1'* && $status == *$'CapBnd:\t0000000000000'[04]00* && $status != *$'Uid:\t0'* ]] || fail "$status"
  said=$(inside nsenter --mount --target "$pid" touch /etc/dfs/x 2>&1) && fail "$pid can write to /etc"
  [[ $said == *Read-only* ]] || fail "$said"
done

step "a new secret file is read at a reload"
inside sh -c 'cp /etc/dfs/secret /etc/dfs/new && dfs secret new >> /etc/dfs/new && mv /etc/dfs/new /etc/dfs/secret'
inside systemctl reload dfs-namenode
await inside journalctl --unit dfs-namenode --grep 'the secret file was reloaded'

step "an upgrade restarts nothing"
install_package
[[ $(state MainPID) == "$daemons" ]] || fail "the daemons were $daemons, and are $(state MainPID)"
inside grep -q /disk1/dfs /etc/dfs/datanode.yaml

step "remove and purge stop the daemons, and leave the data"
inside dpkg --remove dfs-go >/dev/null
[[ $(state ActiveState) == "inactive inactive inactive" ]] || fail "after the removal: $(state ActiveState)"
for unit in "${units[@]}"; do await inside journalctl --unit "$unit" --grep ': stopped$'; done
before=$(stored)
inside dpkg --purge dfs-go >/dev/null 2>&1
[[ $(stored) == "$before" ]] || fail "the purge has changed what is stored"
left=$(inside find /etc/dfs /etc/systemd /lib/systemd /usr/bin /usr/share/man/man1 -maxdepth 3 ! -type d '(' -name 'dfs*' -o -path '/etc/dfs/*' ')')
[[ $left == /etc/dfs/secret ]] || fail "the purge has left: $left"

step "install again, and read"
install_package
configure
start
inside dfs cat /s3/bucket/file | cmp - "$work/file"
await by_s3
inside dfs fsck >/dev/null

step "a server takes the directories over"
inside systemctl --quiet disable --now "${units[@]}"
inside dfs server next-start --peers localhost --advertise localhost --secret-file /etc/dfs/secret
inside systemctl --quiet enable --now dfs
by_s3 # the start has waited for it
fed() { [[ $(inside systemctl show --value --property WatchdogTimestampMonotonic dfs) != "$1" ]]; }
await fed "$(inside systemctl show --value --property WatchdogTimestampMonotonic dfs)"
inside systemctl reload dfs
await inside journalctl --unit dfs --grep 'the secret file was reloaded'

step "a new server"
inside systemctl stop dfs
inside sh -c 'rm -r /var/lib/dfs && dfs server next-start --init'
if inside systemctl start dfs 2>/dev/null; then fail "a second cluster was founded"; fi
inside systemctl stop dfs
await inside journalctl --unit dfs --grep 'a second cluster is not founded'
inside sh -c 'rm /etc/dfs/server-started && systemctl start dfs && . /var/lib/dfs/env && echo hello | dfs put --quiet - /s3/data/hello'
[[ ! $(inside journalctl --no-pager --unit dfs) =~ dfs-(key|token|secret)-1- ]] || fail "a credential is in the journal"
