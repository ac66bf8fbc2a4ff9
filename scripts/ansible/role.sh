#!/usr/bin/env bash
# Follows docs/automate.md, changes the inventory, and wipes each host. Called by run.sh.
# shellcheck disable=SC2154 # run.sh exports them
set -euo pipefail
# shellcheck source=scripts/ansible/site.sh
. scripts/ansible/site.sh

settings_of() { grep -vE '^ *(#|$)' "$1"; }

make_site

step "a new cluster needs all hosts"
if try site.yml --limit host1; then fail "one host has founded a cluster"; fi
grep -q 'may have one' "$work/play.log" || fail "it does not say why"

step "a misspelt option is refused"
if try site.yml --extra-vars '{"dfs_buckets": {"contracts": {"object-lock": true}}}'; then fail "the bucket would not be locked"; fi
grep -q 'dfs_buckets has the unknown option object-lock' "$work/play.log" || fail "it does not say why"

step "so is a value that would be misread"
if try site.yml --extra-vars '{"dfs_buckets": {"contracts": {"object_lock": "false"}}}'; then fail "the bucket is locked for good"; fi
grep -q 'would count as true' "$work/play.log" || fail "it does not say why"

step "the first run"
play site.yml
await whole
holds '[.datanodes[].rack] | sort == ["room-1", "room-2", "room-3"]' >/dev/null
[[ $(dfs_on host1 admin disk ls | grep -c ' /disk1/dfs ') == 3 ]] || fail "the disks are not in use"
[[ $(dfs_on host1 admin config ls) =~ trash-expiry\ +(7d|1w) ]] || fail "the setting is missing"
[[ $(dfs_on host1 bucket versioning photos) == *nabled* ]] || fail "the bucket has no versions"
[[ $(dfs_on host1 snapshot schedule /s3/logs) == *24* ]] || fail "the schedule is missing"
[[ $(stat -c %a credentials credentials/* | xargs) == "700 600 600 600" ]] || fail "others can read the credentials"
diff <(settings_of packaging/keepalived/dfs.conf) <(settings_of /run/host1/etc/keepalived/keepalived.conf)
diff <(settings_of packaging/keepalived/after-keepalived.conf) <(settings_of /run/host1/etc/systemd/system/dfs.service.d/after-keepalived.conf)
await by_s3 photos
bash -ec "$(block "$page" 's3 cp')" >/dev/null

# try_restore follows the page, up to its last line, which deletes the copy.
try_restore() {
  local before
  await has_more_points 0
  before=$(points)
  on host1 "$(block "$page" 'systemctl restart dfs-offsite')"
  patience=400 await has_more_points "$before"
  on host1 ". /var/lib/dfs/env; $(block "$page" 'offsite restore' | sed '$i dfs cat /trial/README.md >/root/restored')" >/dev/null
  cmp README.md /run/host1/root/restored
}

step "a trial restore"
try_restore

step "the second run, with a variable of the user's and another spelling of the grants"
play site.yml --extra-vars '{"dfs_version": "1", "dfs_buckets": {"logs": {"team": "shop"}}, "dfs_keys": {"shop": ["write:s3/photos", "add:/s3/logs/"]}}'
grep -q 'WARNING: The role does not know dfs_version' "$work/play.log" || fail "it does not warn of the variable"
grep -q 'WARNING: dfs_buckets has the unknown option team' "$work/play.log" || fail "it does not warn of the option"
[[ $(changes) == 0 ]] || fail "it has changed: $(grep -B 3 '^changed' "$work/play.log")"

step "a wrong config file is refused"
if try site.yml --limit host2 --extra-vars '{"dfs_config": {"datanode": {"resreve": "1GiB"}}}'; then fail "a wrong setting is accepted"; fi
grep -q 'no setting' "$work/play.log" || fail "it does not say why"

step "another rack, disk and grant"
for host in "${hosts[@]}"; do on "$host" 'mkdir /disk2 /media/more && echo "/media/more /disk2 none bind,nofail 0 0" >>/etc/fstab && mount /disk2' 2>/dev/null; done
sed -i 's/room-\([23]\)/hall-\1/; s|\[/disk1\]|[/disk1, /disk2]|; s|"add:/s3/logs"|&, "read:/s3/data"|' inventory.yml
untouched=$(on host1 'systemctl show --value --property MainPID dfs')
play site.yml
await holds '[.datanodes[].rack] | sort == ["hall-2", "hall-3", "room-1"]'
[[ $(on host1 'systemctl show --value --property MainPID dfs') == "$untouched" ]] || fail "host1 was restarted"
[[ $(dfs_on host1 admin disk ls | grep -c ' /disk2/dfs ') == 3 ]] || fail "the new disks are not in use"
await by_s3 data
sed -i 's|, /disk2||' inventory.yml

step "a grant is cut, and the trash is kept for less"
sed -i 's|, "read:/s3/data"||; s|trash-expiry: 7d|trash-expiry: 2d|' inventory.yml
play site.yml
[[ $(dfs_on host1 admin key show shop) != */s3/data* ]] || fail "the key has kept the grant"
grep -q 'deleted for good.*dfs admin config set trash-expiry' "$work/play.log" || fail "it does not tell of the loss"

step "the secret is rotated"
dfs_on host1 admin secret rotate >/dev/null 2>&1

head -c 9000000 /dev/urandom >file
by_s3 photos/file -T file
for host in "${hosts[@]}"; do
  step "$host is wiped"
  power_off "$host"
  install_host "$host"
  boot "$host"
  play site.yml
  await whole
  by_s3 photos/file | cmp - file
done
cmp credentials/secret <(on host1 'cat /var/lib/dfs/secret')

step "the archive goes on, and nothing is left to change"
try_restore
play site.yml
[[ $(changes) == 0 ]] || fail "it has changed: $(grep -B 3 '^changed' "$work/play.log")"
