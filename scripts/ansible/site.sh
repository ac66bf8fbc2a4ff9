# shellcheck shell=bash
# The site on which the parts of run.sh play. Sourcing this isolates the script.
#
# host1 to host3 are containers at 10.0.0.N that boot systemd and sshd. Each has an ext4 image, whose
# directories are the disks /var/lib/dfs, which is encrypted, and /disk1. The script itself is the
# control node at 10.0.0.254, and runs the key server and the other S3 store.
# shellcheck disable=SC2154,SC2034 # run.sh exports them; for the parts
# shellcheck source=scripts/packages/lib.sh
. scripts/packages/lib.sh
isolate

page=$PWD/docs/automate.md
hosts=(host1 host2 host3)
declare -A nspawn=() init=() service=()
export HOME=$work/home STORE_SECRET=secret-of-the-store PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C.UTF-8

# on HOST SCRIPT runs bash as root there.
on() { nsenter --all --target "${init[$1]}" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root bash -ec "$2"; }

# dfs_on HOST ARG... runs dfs with the credentials of that server.
dfs_on() { on "$1" ". /var/lib/dfs/env; dfs ${*:2}"; }

start_key_server() {
  socat TCP-LISTEN:80,reuseaddr,fork,bind=10.0.0.254 "EXEC:/usr/libexec/tangd $work/tang" 2>/dev/null &
  service[key_server]=$!
}

start_store() {
  DFS_INIT_ACCESS_KEY=backup DFS_INIT_SECRET_KEY=$STORE_SECRET "$dfs" server --init --quiet --dir "$work/store" --advertise 10.0.0.254 >>"$work/store.log" 2>&1 &
  service[store]=$!
}

# install_host HOST gives it an empty system and empty disks, prepared as docs/encryption.md says.
install_host() {
  local root=/run/$1 units=/run/$1/etc/systemd/system unit
  if [[ -d $root ]]; then umount "$root" && rm -rf "$root".* "$work/$1.img"; fi
  make_root "$root"
  rm -rf "$root"/etc/rc?.d/* "$root"/var/lib/apt/lists/* "$root"/etc/keepalived/* "$root"/root/.{ssh,bashrc} "$root"/etc/bash.bashrc "$root"/var/log/journal/*
  dpkg-query --status passwd | sed '/^Depends:/d' >"$root/var/lib/dpkg/status" # apt need not read all that this machine has
  echo "$1" >"$root/etc/hostname"
  systemd-id128 new >"$root/etc/machine-id"
  cp "$work/hosts" "$root/etc/hosts"
  install -D -m 600 "$work/id.pub" "$root/root/.ssh/authorized_keys"
  printf 'HostKey /etc/ssh/key\nSubsystem sftp internal-sftp\n' >"$root/etc/ssh/sshd_config"
  install -m 600 "$work/id" "$root/etc/ssh/key"
  for unit in systemd-logind.service console-getty.service getty.target timers.target; do ln -s /dev/null "$units/$unit"; done
  systemctl --quiet --root "$root" add-wants multi-user.target ssh.service remote-fs.target

  # A disk is there once attach has made its file.
  cat >"$units/spin-up@.service" <<'END'
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'until [ -e /attached/%i ]; do sleep 1; done'
END
  cat >"$root/etc/fstab" <<'END'
/media/system/dfs /var/lib/dfs none bind,nofail,x-systemd.requires=spin-up@system.service 0 0
/media/data /disk1 none bind,nofail,x-systemd.requires=spin-up@data.service 0 0
END
  mkdir -p "$root"/{disk1,var/lib/dfs} "$root.media" "$root.attached"
  truncate -s 8G "$work/$1.img"
  mkfs.ext4 -q -O encrypt -E lazy_journal_init=1 "$work/$1.img"
  mount -o loop,noinit_itable "$work/$1.img" "$root.media"
  mkdir "$root.media"/{system,data}
  useradd --prefix "$root" --system --user-group dfs
  "$dfs" encryption init --quiet "$root.media/system/dfs" --master-key "$work/master.key" >/dev/null
  chown -R "$(awk -F: '$1 == "dfs" { print $3 ":" $4 }' "$root/etc/passwd")" "$root.media/system"
  install -D -m 644 "$work/master.jwe" "$root/etc/dfs/master.jwe"
  block docs/encryption.md 'clevis decrypt' | install -D -m 644 /dev/stdin "$units/dfs.service.d/key.conf"
}

# attach HOST DISK lets the host find its disk "system" or "data".
attach() { touch "/run/$1.attached/$2"; }

find_init() { pgrep --parent "${nspawn[$1]}" --exact systemd; }

power_on() {
  local root=/run/$1
  mountpoint -q "$root.media" || mount -o loop,noinit_itable "$work/$1.img" "$root.media"
  ip -netns "$1" -batch - <<<"address add 10.0.0.${1#host}/24 dev eth0"$'\nlink set eth0 up'
  mkdir "$group/$1"
  # Nobody reads the console, so systemd would block on a long boot if it showed its status there.
  (
    echo 0 >"$group/$1/cgroup.procs"
    exec systemd-nspawn --quiet --directory "$root" --machine "$1" --register=no --keep-unit --link-journal=no --resolv-conf=off --timezone=off --console=passive \
      --network-namespace-path "/run/netns/$1" --capability CAP_NET_ADMIN --bind /dev/fuse --bind "$root.media:/media" --bind "$root.attached:/attached" --boot -- --unit=multi-user.target --show-status=no
  ) >>"$work/$1.console" 2>&1 &
  nspawn[$1]=$!
  await find_init "$1"
  init[$1]=$(find_init "$1")
}

# power_off HOST... kills all their processes at once. The kernel forgets the keys of their disks.
power_off() {
  local host
  for host; do ip -netns "$host" link set eth0 down; done
  for host; do kill -KILL "${init[$host]}" 2>/dev/null || true; done # it may have shut down
  for host; do
    wait "${nspawn[$host]}" 2>/dev/null || true
    unset "init[$host]"
    ip -netns "$host" address flush dev eth0
    await find "$group/$host" -depth -type d -delete
    await umount "/run/$host.media"
    rm -f "/run/$host.attached"/*
  done
}

# boot HOST... starts them with their disks, and waits until Ansible can reach them.
boot() {
  local host
  for host; do attach "$host" system && attach "$host" data && power_on "$host"; done
  for host; do await on "$host" 'systemctl is-active ssh && mountpoint /disk1 && mountpoint /var/lib/dfs'; done
}

take_down() {
  local code=$? host
  if ((code != 0)); then
    tail -n 30 "$work/play.log" || true
    for host in "${!init[@]}"; do on "$host" 'journalctl --no-pager --lines 25 --identifier dfs --identifier systemd' || tail "$work/$host.console"; done
    dfs_on host1 --timeout 5s status || true
  fi
  power_off "${!init[@]}"
  rmdir "$group"
  exit "$code"
}

# make_site boots the hosts, and changes to a directory that stands for the root of the checkout.
make_site() {
  local host
  mkdir -p "$HOME" "$work"/{tang,checkout}
  printf '%s\n' '127.0.0.1 localhost' '10.0.0.'{'1 host1','2 host2','3 host3','100 files.example.com','254 tang.example.com s3.example.net'} >"$work/hosts"
  mount --bind "$work/hosts" /etc/hosts
  ip link add bridge type bridge
  ip address add 10.0.0.254/24 dev bridge
  ip link set bridge up
  ssh-keygen -q -t ed25519 -N '' -f "$work/id"
  echo "host* $(cut -d ' ' -f 1,2 "$work/id.pub")" >"$work/known_hosts"
  export ANSIBLE_PRIVATE_KEY_FILE=$work/id ANSIBLE_SSH_CONTROL_PATH_DIR=/run/ssh
  export ANSIBLE_SSH_ARGS="-F /dev/null -o UserKnownHostsFile=$work/known_hosts -o ControlMaster=auto -o ControlPersist=60s -o ServerAliveInterval=15"
  export ANSIBLE_REMOTE_TMP=/tmp/ansible-remote ANSIBLE_PYTHON_INTERPRETER=/usr/bin/python3
  mount -t tmpfs tmp "$HOME"

  /usr/libexec/tangd-keygen "$work/tang"
  start_key_server
  start_store
  "$dfs" encryption keygen --quiet "$work/master.key" >/dev/null
  await curl -fsS http://tang.example.com/adv
  clevis encrypt tang '{"url":"http://tang.example.com"}' -y <"$work/master.key" >"$work/master.jwe"
  await test -s "$work/store/env"
  in_store bucket create vault --object-lock >/dev/null

  group=$(make_cgroup)
  trap take_down EXIT
  for host in "${hosts[@]}"; do
    ip netns add "$host"
    ip -netns "$host" link set lo up
    ip link add "to-$host" master bridge up type veth peer eth0 netns "$host"
    install_host "$host"
  done
  boot "${hosts[@]}"

  ln -s "$PWD"/{docs,packaging,README.md} "$work/checkout"
  cd "$work/checkout" || return
  ln -s "$(dirname "$package")" dist
  block "$page" dfs_rack | sed "s|https://s3.example.net|http://s3.example.net:9100|; s|_amd64|_$(dpkg --print-architecture)|" >inventory.yml
}

# shellcheck disable=SC1091 # the store writes it
in_store() { (. "$work/store/env" && "$dfs" "$@"); }

# try PLAYBOOK ARG... runs the line of the page verbosely, and makes sure that no secret is in the output.
try() {
  local line code=0
  line=$(block "$page" "packaging/ansible/$1")
  rm -rf /run/ssh # a host may have gone under its connection
  $line -vv --diff "${@:2}" </dev/null 2>&1 | cat >"$work/play.log" || code=$?
  ! grep -E "dfs-(key|token|secret)-1-|AGE-SECRET-KEY|$STORE_SECRET" "$work/play.log" || fail "a secret is in the output of $1"
  return "$code"
}

play() { try "$@" || fail "$1 has failed"; }

# changes prints how many tasks of the last play have changed something.
changes() { awk -F 'changed=' '/ : ok=/ { sum += $2 } END { print sum }' "$work/play.log"; }

# holds FILTER tells whether the status passes it.
holds() { jq -e "$1" <<<"$(dfs_on host1 --timeout 5s status --json || true)"; }

whole() { holds '.state == "healthy" and ([.namenodes[] | select(.role != "nonvoter")] | length) == 3 and ([.datanodes[].id] | sort) == ["host1", "host2", "host3"]'; }

# by_s3 PATH ARG... is curl with the key shop, through the shared address.
# shellcheck disable=SC1091 # the role writes it
by_s3() (
  . credentials/shop.env
  curl -fsS --max-time 30 --cacert "$AWS_CA_BUNDLE" --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
    -H x-amz-content-sha256:UNSIGNED-PAYLOAD "${@:2}" "https://files.example.com:9100/$1"
)

# points prints the number of restore points in the other store.
points() { in_store ls /s3/vault/dfs/points | wc -l; }

has_more_points() { (($(points) > $1)); }

# mount_on HOST follows docs/connect/mount.md, which mounts /photos at /mnt/photos.
mount_on() {
  block docs/connect/mount.md DFS_MOUNT_FLAGS >"/run/$1/etc/dfs/mount-photos.env"
  dfs_on "$1" admin key new photos --grant write:/photos '>/etc/dfs/photos.key'
  on "$1" 'systemctl --quiet enable --now dfs-mount@photos'
}
