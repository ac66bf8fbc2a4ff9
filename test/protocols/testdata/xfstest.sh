#!/bin/bash
# Runs one test of xfstests: xfstest.sh CHECKOUT WORK DFS KEY NUMBER SECONDS
# The cluster has the directories /NUMBER/test and /NUMBER/scratch. The last line of output is the outcome.
#
# The suite kills by name, needs users and writes to its checkout. So this runs as the first process of new
# mount, PID and IPC namespaces, without block devices, and what the suite changes ends up in WORK.
set -euo pipefail
checkout=$1 work=$2 dfs=$3 key=$4 number=$5 limit=$6
[[ $$ == 1 ]] || { echo "run this under: unshare --mount --pid --ipc --fork --kill-child --mount-proc"; exit 2; }

# overlay LOWER AT
overlay() {
  local layer
  layer=$(mktemp -d -p "$work")
  mkdir "$layer"/{upper,work}
  mount -n -t overlay overlay -o "lowerdir=$1,upperdir=$layer/upper,workdir=$layer/work" "$2"
}

isolate() {
  local point
  # Drop this namespace's copies of other programs' mounts: they would keep those alive, and df would wait for them.
  mount --make-rprivate /
  for point in $(findmnt -rno TARGET,FSTYPE | awk '$1 ~ "^/run/" || $2 ~ /^fuse\./ {print $1}' | sort -r); do
    umount -ncil "$point" || true # it may be gone already
  done
  mount -n -t tmpfs -o mode=755 tmpfs /run
  mount --bind /proc/sys /proc/sys
  for point in /proc/sys $(findmnt -Rrno TARGET /sys); do mount -o remount,bind,ro "$point"; done
  mkdir /run/{suite,test,scratch,dev,dev/shm} "$work/tmp"
  overlay "$checkout" /run/suite
  overlay /etc /etc
  overlay /sbin/ /sbin/
  touch /run/dfs
  mount --bind "$dfs" /run/dfs
  cp -p "$key" /run/key
  cp -a /dev/{null,zero,full,random,urandom,tty,fuse,fd,stdin,stdout,stderr} /run/dev
  mount --bind /run/dev /dev
  chmod 1777 "$work/tmp"
  mount --bind "$work/tmp" /tmp
}

configure() {
  local user
  for user in fsgqa fsgqa2 123456-fsgqa; do
    id "$user" &>/dev/null || useradd --badname --no-log-init --user-group --home-dir /tmp --shell /bin/bash "$user"
  done
  cat >/sbin/mount.fuse.dfs <<END
#!/bin/bash
options=\$4
if [[ \$4 != *remount* ]]; then
  options+=,log-file=/tmp/mount.log
  [[ \$4 == *nodev* ]] || options+=,allow_devices
  [[ \$4 == *nosuid* ]] || options+=,allow_setid
fi
DFS_NAMENODES=$DFS_NAMENODES DFS_KEY_FILE=/run/key exec /run/dfs "\$1" "\$2" -o "\$options"
END
  chmod +x /sbin/mount.fuse.dfs
  sed -i "s|-e 's/nfs4/nfs/'|& -e 's/fuse.dfs/fuse/'|" common/rc
  cat >local.config <<END
export FSTYP=fuse FUSE_SUBTYP=.dfs MOUNT_OPTIONS=-oallow_other TEST_FS_MOUNT_OPTS=-oallow_other
export TEST_DEV=dfs:/$number/test TEST_DIR=/run/test SCRATCH_DEV=dfs:/$number/scratch SCRATCH_MNT=/run/scratch
END
}

# threads prints the threads of the test: where each waits, and how often it has run.
threads() {
  local task
  for task in /proc/[0-9]*/task/*; do
    [[ $task == /proc/1/* || $task == /proc/$BASHPID/* || $task/exe -ef /run/dfs ]] && continue
    echo "$task $(cat "$task/comm") $(cat "$task/wchan") $(awk '/ctxt_switches/ {n += $2} END {print n}' "$task/status")"
  done 2>/dev/null
}

# hangs tells whether nothing runs for a while, or one call waits for the mount all that time.
hangs() {
  local before after
  before=$(threads)
  sleep 20
  after=$(threads)
  grep -Fx "$before" <<<"$after" | grep -E 'request_wait_answer|fuse_|folio_wait' || [[ $after && $before == "$after" ]]
}

umask 022
isolate
cd /run/suite
configure
(./check "generic/$number" >/tmp/output 2>&1 || true; touch /tmp/ended) &
while [[ ! -e /tmp/ended ]] && ((SECONDS < limit)); do sleep 0.3; done
if [[ ! -e /tmp/ended ]] && hangs; then
  outcome=hung
elif [[ ! -e /tmp/ended ]]; then
  outcome=slow
elif grep -q '^Not run:' /tmp/output; then
  outcome=skipped
elif grep -q '^Passed all 1 ' /tmp/output; then
  outcome=passed
else
  outcome=failed
fi
tail -n 40 /tmp/output "results/generic/$number.full" /tmp/mount.log 2>/dev/null || true # not every test has them
# Abort the connections first. A mount that is killed while it waits for the kernel to write pages back never ends.
umount -ncifl /run/test /run/scratch 2>/dev/null || true # a test that has ended has unmounted them
printf '\n%s\n' "$outcome"
