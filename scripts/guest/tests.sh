#!/usr/bin/env bash
# What the guest goes through. Called by run.sh.
# shellcheck disable=SC2154,SC2016 # run.sh exports them; for the shell of the guest
set -euo pipefail
# shellcheck source=scripts/packages/lib.sh
. scripts/packages/lib.sh
# shellcheck source=scripts/guest/machine.sh
. scripts/guest/machine.sh
isolate

manual=docs/connect/mount.md

install_package() { chroot "$1" sh -c 'dpkg --install /root/dist/*.deb && rm /root/dist/*.deb' >/dev/null; }

# mount_unit NAME runs dfs-mount@NAME with the manual's settings, against the server outside.
mount_unit() {
  block $manual DFS_MOUNT_FLAGS | sed 's|^\(DFS_NAMENODES=\).*|\1https://10.8.0.1:8000|' | put "/etc/dfs/mount-$1.env"
  there "systemctl start dfs-mount@$1"
}

# fails_calls DIR passes if the directory gives errors, and so keeps rsync from emptying a copy of it.
fails_calls() {
  there "mkdir -p /tmp/copy; touch /tmp/copy/kept; ! rsync -a --delete $1/ /tmp/copy 2>/dev/null" || fail "rsync can read $1"
  there "test -e /tmp/copy/kept && ! mountpoint -q $1" || fail "$1 looks empty, or mounted"
}

hang_outside() {
  kill -STOP "$outside"
  sleep 2
  kill -CONT "$outside"
}

test_kernel() {
  local tests='./faces.test -test.v -test.timeout=10m -mounts=/mnt/a,/mnt/b,/mnt/c' calls
  step "mappings and appends on $(there 'uname -r')"
  there 'for name in a b c; do mkdir /mnt/$name; dfs mount --namenodes https://10.8.0.1:8000 --key-file /etc/dfs/photos.key --root /photos /mnt/$name; done'
  there "$tests -test.run=AnyKernel"

  step "random calls through the kernel, while the server hangs now and then"
  there "$tests -test.run=GivenMounts -faults=${TIME:-20s}" &
  calls=$!
  while sleep 6 && kill -0 "$calls" 2>/dev/null; do hang_outside; done
  wait "$calls"
  there 'for name in a b c; do dfs umount /mnt/$name; done'
}

fill_outside() {
  fallocate --length "$(($(df --output=avail --block-size=1 "$work/data" | tail -n 1) - 2 ** 24))" "$work/data/filler" # less than the reserve is left
  sleep 4
  rm "$work/data/filler"
}

# test_accepted has only the mounts in the guest, since an emulated cluster would take most of its processor.
test_accepted() {
  local seeds faults=(hang_outside fill_outside)
  step "no accepted write is lost on $(there 'uname -r'), with ${SEEDS:-2} fresh seeds"
  put /run/admin.env <"$work/outside/env"
  there ". /run/admin.env; ./faces.test -test.v -test.timeout=0 -test.run=NoAcceptedWriteIsLost -kernel -outside -faults=1s \
    -binary=\$(command -v dfs) -rounds=${SEEDS:-2} -side-by-side=4" &
  seeds=$!
  while sleep $((4 + RANDOM % 8)) && kill -0 "$seeds" 2>/dev/null; do "${faults[RANDOM % 2]}"; done
  wait "$seeds"
}

revocations() { grep -c 'its delegation, which is revoked' "$work/outside.log" || true; }

# opens_across NAME BOUND PAUSE RESUME replaces a file while the guest, which opens it all the time, is paused. The
# recall is lost, so only its clocks tell the guest. No open that begins BOUND seconds later may find the old file.
opens_across() {
  local name=$1 bound=$2 before resumed last ask told unheard=(to 10.8.0.2 ipproto tcp sport 8000 blackhole)
  echo old | dfs_outside upload --no-progress --replication 1 - "/photos/$name/file" >/dev/null
  put /run/open.sh <<END
while read -r now _ </proc/uptime && read -r found </mnt/paused/$name/file; do echo "\$now \$found" >>/run/$name; sleep 0.1; done
END
  there 'systemd-run --quiet --unit opens bash /run/open.sh'
  await there "grep 'delegation was granted: path=/photos/$name' /run/paused.log && ((\$(wc -l </run/$name) > 20))"
  coproc clock { there 'for _ in before after; do read -r; read -r now _ </proc/uptime; echo "$now"; done'; } # a new login would take a second
  exec {ask}>&"${clock[1]}" {told}<&"${clock[0]}"
  echo >&"$ask"
  read -r -u "$told"
  before=$(revocations)
  $3
  ip rule add "${unheard[@]}"
  echo new | dfs_outside upload --no-progress --replication 1 --overwrite - "/photos/$name/file" >/dev/null
  $4
  echo >&"$ask"
  read -r -u "$told" resumed
  exec {ask}>&- {told}<&-
  there 'sleep 5'
  ip rule delete "${unheard[@]}"
  (($(revocations) > before)) || fail "the guest has held no delegation"
  await there "grep -q new /run/$name"
  last=$(there "systemctl stop opens; grep old /run/$name | tail -n 1" | awk -v resumed="$resumed" '{ print $1 - resumed }')
  echo "the last open of the old file began $last s after the guest went on"
  awk -v last="$last" -v bound="$bound" 'BEGIN { exit last >= bound }' || fail "the bound is $bound s"
}

test_pause() {
  there 'mkdir /mnt/paused; dfs mount --verbose --log-file /run/paused.log --namenodes https://10.8.0.1:8000 --key-file /etc/dfs/photos.key --root /photos /mnt/paused'
  step "another client replaces a file while the guest and its clocks stand still"
  opens_across stopped 2 'monitor stop' 'monitor cont'
  step "the same while its clocks go on"
  opens_across frozen 0 "kill -STOP $qemu" "kill -CONT $qemu"
  there 'dfs umount /mnt/paused'
}

test_unit() {
  step "a restart with a shell and an open file in the mount"
  mount_unit busy
  there 'touch /mnt/busy/marker
    systemd-run --quiet --unit holder --working-directory /mnt/busy sh -c "exec 3>open; echo unsynced >&3; exec sleep infinity"
    systemd-run --quiet --unit watcher bash -c "while :; do names=\$\$(ls /mnt/busy 2>/dev/null) && test -z \"\$\$names\" && touch /run/seen-empty; sleep 0.2; done"'
  await there 'test -s /mnt/busy/open'
  there 'systemctl restart dfs-mount@busy'
  [[ $(there 'cat /mnt/busy/open') == unsynced ]] || fail "the restart has lost a write"
  ! there 'journalctl --unit dfs-mount@busy --grep "timed out"' >/dev/null || fail "systemd has waited for its time limit"

  step "a restart lets a copy end"
  there 'systemd-run --quiet --unit copy --working-directory /mnt/busy sh -c "{ echo first; sleep 20; echo last; } >copy"'
  await there 'test -s /mnt/busy/copy'
  there 'systemctl restart dfs-mount@busy'
  [[ $(there 'xargs </mnt/busy/copy') == "first last" ]] || fail "the restart has cut the copy"

  step "a crash, and a stop"
  there 'systemctl kill --signal KILL dfs-mount@busy'
  await there '[[ $(systemctl show --value --property NRestarts dfs-mount@busy) == 1 ]]; test -e /mnt/busy/marker'
  there 'systemctl stop dfs-mount@busy; ! systemctl --quiet is-failed dfs-mount@busy'
  fails_calls /mnt/busy
  there 'systemctl stop watcher holder; test ! -e /run/seen-empty' || fail "the directory has looked empty"
  there 'systemd-run --quiet --service-type oneshot --property ProtectSystem=strict true' || fail "the placeholder keeps a confined service from starting"
}

# add_services gives the guest a server, its mount, a service that saves when it stops, and a job that is early at boot.
add_services() {
  put /etc/systemd/system/app.service <<'END'
[Service]
ExecStart=sh -c 'trap "sleep 8; echo saved >/mnt/data/state; exit 0" TERM; sleep infinity & wait'
END
  there 'mkdir /etc/systemd/system/app.service.d'
  sed 's/@team/@data/' packaging/samba/dfs-mount.conf | put /etc/systemd/system/app.service.d/mount.conf
  put /etc/systemd/system/early.service <<'END'
[Unit]
Before=dfs.service
[Service]
Type=oneshot
ExecStart=sh -c 'ls /mnt/data >/run/early 2>&1 || true'
[Install]
WantedBy=multi-user.target
END
  there 'dfs server next-start --init >/dev/null; systemctl --quiet enable early dfs dfs-mount@data; systemctl start dfs'
  await there '. /var/lib/dfs/env; printf "DFS_NAMENODES=%s\nDFS_KEY=%s\n" "$DFS_NAMENODES" "$DFS_KEY" >/etc/dfs/mount-data.env'
  there 'systemctl start app; echo old >/mnt/data/state'
}

test_boots() {
  local line reading
  step "a reboot with a service on the mount of the machine's own server"
  add_services
  line=$(block $manual dfs:/photos | sed -E 's/(,namenodes=[^, ]*)+/,namenodes=https:\/\/10.8.0.1:8000/')
  there 'mkdir /mnt/photos; cat >>/etc/fstab' <<<"$line"
  reboot_guest
  await there 'systemctl is-active dfs-mount@data'
  [[ $(there 'cat /mnt/data/state') == saved ]] || fail "the state of the service is lost"
  there 'grep -q "not connected" /run/early' || fail "a job that is early at boot gets no error"

  step "a power cut with both mounts in use"
  there 'for dir in /mnt/data /mnt/photos; do
      systemd-run --quiet sh -c "exec 3>$dir/cut; echo synced >&3; sync $dir/cut; flock 3; touch /run/${dir##*/}; while echo more >&3; do sleep 1; done"
    done'
  await there 'test -e /run/data -a -e /run/photos'
  cut_power
  power_on

  step "the line of fstab holds up no login, and waits for its server"
  await there 'systemctl is-active multi-user.target'
  there 'test ! -e /run/nologin' || fail "users cannot log in"
  ! there 'journalctl --boot --unit mnt-photos.mount --grep Mounting' >/dev/null || fail "the boot has waited for the cluster"
  there 'head -n 1 /mnt/photos/cut' >"$work/read" &
  reading=$!
  await there '[[ $(systemctl is-active mnt-photos.mount) == activating ]]'
  start_outside
  wait "$reading"
  [[ $(<"$work/read") == synced && $(there 'head -n 1 /mnt/data/cut') == synced ]] || fail "a write that was synced is lost"
  there 'flock --nonblock /mnt/data/cut flock --nonblock /mnt/photos/cut true' || fail "a lock has outlived the power cut"
  there 'systemctl stop dfs-mount@data dfs mnt-photos.mount'
}

test_docker() {
  local base secret=a-secret-of-the-guest
  step "the manual's docker build"
  # No registry can be reached, so an image with only /tmp has the name of the base.
  base=$(sed -n 's/^ARG BASE=//p' packaging/container/Dockerfile)
  there "systemctl start docker; tar -C / --no-recursion -c tmp | docker import - $base" >/dev/null
  there "$(block docs/install.md 'docker build' | grep '^docker build')" >/dev/null

  step "the manual's docker run"
  there "export DFS_INIT_ACCESS_KEY=app DFS_INIT_SECRET_KEY=$secret DFS_INIT_BUCKETS=photos; $(block docs/install.md 'docker run -d')" >"$work/container"
  pause=2 await there "[[ \$(docker inspect --format '{{.State.Health.Status}}' $(<"$work/container")) == healthy ]]"
  [[ $(curl -fsS --noproxy '*' --aws-sigv4 aws:amz:us-east-1:s3 --user "app:$secret" -H x-amz-content-sha256:UNSIGNED-PAYLOAD http://10.8.0.2:9100/) == *photos* ]] ||
    fail "S3 does not list the bucket"
}

step "boot"
make_disk install_package
make_network
trap '(($? == 0)) || show_logs' EXIT
mkdir "$work/data"
mount -t tmpfs -o size=512m data "$work/data"
start_outside --data-dir "$work/data/chunks"
power_on
dfs_outside mkdir /photos
dfs_outside admin key new photos --grant write:/photos 2>/dev/null | there 'umask 077; cat >/etc/dfs/photos.key'
for part in ${PARTS:-kernel accepted pause unit boots docker}; do "test_$part"; done
