#!/usr/bin/env bash
# Upgrades a cluster of the last release while S3, the command line and a mount are in use. Called by run.sh.
# shellcheck disable=SC2154,SC1091,SC2016 # run.sh exports them; the cluster writes app.env; for the inner shell
set -euo pipefail
# shellcheck source=scripts/ansible/site.sh
. scripts/ansible/site.sh

make_site

step "a cluster of the last release"
# Without the settings, its certificates lack the shared address, so the client uses plain HTTP.
play site.yml --extra-vars "$(jq -n --arg package "$released_package" \
  '{dfs_package: $package, dfs_whole_settings: {}, dfs_buckets: {}, dfs_keys: {}, dfs_snapshots: {}, dfs_offsite_target: ""}')"
await whole
dfs_on host1 admin key new app --grant write:/s3/data >/dev/null
dfs_on host1 admin key show app --env --endpoint http://10.0.0.100:9100 >app.env
mount_on host2
await curl -fsS http://10.0.0.100:9100/minio/health/ready

# Each client writes and reads until the file "stop" exists, and prints a line for each round.
# boto3 has its default retries, and the read timeout that docs/runbooks/address.md advises.
by_boto3() {
  . ./app.env
  /usr/bin/python3 -u - <<'END'
import os, time, boto3, botocore.config
s3 = boto3.client("s3", endpoint_url=os.environ["AWS_ENDPOINT_URL"], config=botocore.config.Config(read_timeout=25))
while not os.path.exists("stop"):
    key, body = "k%d" % time.time_ns(), os.urandom(50000)
    s3.put_object(Bucket="data", Key=key, Body=body)
    assert s3.get_object(Bucket="data", Key=key)["Body"].read() == body
    print(key)
    time.sleep(0.1)
END
}

by_command_line() {
  . ./app.env
  for ((n = 0; ; n++)); do
    [[ ! -e stop ]] || return 0
    echo "$n" | "$dfs" upload --quiet - "/s3/data/cli$n"
    [[ $("$dfs" cat "/s3/data/cli$n") == "$n" ]]
    echo "$n"
    sleep 0.5
  done
}

by_mount() {
  on host2 'exec 3>>/mnt/photos/log
    for ((n = 0; ; n++)); do
      [[ ! -e /run/stop ]] || exit 0
      echo $n >/mnt/photos/$n
      sync /mnt/photos/$n
      [[ $(</mnt/photos/$n) == $n ]]
      echo $n >&3
      echo $n
      sleep 0.2
    done'
}

declare -A client=()
for name in by_boto3 by_command_line by_mount; do
  $name >"$name.rounds" 2>"$name.errors" &
  client[$name]=$!
  await test -s "$name.rounds"
done

step "the upgrade"
play upgrade.yml
await whole
version=$("$dfs" version --json | jq .version)
await holds "[.namenodes[].version, .datanodes[].version] | unique == [$version]"
on host1 'test -s /var/lib/dfs/before-upgrade.dfsbackup'

step "a reload replaces the mount, twice"
for _ in 1 2; do
  old=$(on host2 'systemctl show --value --property MainPID dfs-mount@photos')
  on host2 'systemctl reload dfs-mount@photos'
  on host2 "new=\$(systemctl show --value --property MainPID dfs-mount@photos); [[ \$new != $old && /proc/\$new/exe -ef /usr/bin/dfs ]]" || fail "the new mount is not the main process"
  sleep 3
done

touch stop
on host2 'touch /run/stop'
for name in "${!client[@]}"; do
  wait "${client[$name]}" || fail "a request of $name has failed: $(tail -n 5 "$name.errors")"
  echo "$name: $(wc -l <"$name.rounds") rounds without a failure"
done
dfs_on host1 cat /photos/log | cmp - by_mount.rounds
await on host2 '[[ $(pgrep -cf "^[^ ]*dfs mount") == 1 ]]'
on host2 '[[ $(systemctl show --value --property NRestarts dfs-mount@photos) == 0 ]] && ls /mnt/photos/log' >/dev/null || fail "the end of the old mount has ended the unit"
on host2 'systemctl stop dfs-mount@photos && ! mountpoint -q /mnt/photos' || fail "the replaced mount does not stop"

step "a second upgrade changes nothing, and the role sets the rest"
play upgrade.yml
[[ $(changes) == 0 ]] || fail "it has changed: $(grep -B 3 '^changed' "$work/play.log")"
play site.yml
await by_s3 photos
await has_more_points 0
