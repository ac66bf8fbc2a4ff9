#!/usr/bin/env bash
# Plays docs/runbooks/address.md with the packaged files and a real keepalived. Four servers run in
# network namespaces, and clients write through the shared address while its holder fails in turn.
# systemctl is replaced by a script that starts and stops the mount and Samba. It needs root.
#
#   DFS_BINARY=bin/dfs scripts/address-drill.sh
# shellcheck disable=SC1091,SC2016 # the drill writes the files that it sources, and a script
set -euo pipefail
if [[ ! ${IN_OWN_NAMESPACES:-} ]]; then
  # Whatever the drill has started ends with its PID namespace.
  IN_OWN_NAMESPACES=1 exec unshare --net --mount --pid --fork --mount-proc --kill-child "$0" "$@"
fi
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
binary=$(realpath "${DFS_BINARY:-$root/bin/dfs}")
work=$(mktemp -d "${TMPDIR:-/tmp}/dfs-address.XXXXXX")
name=files.example.com address=10.0.0.100 share=10.0.0.101
declare -A machine server
unset "${!DFS_@}" "${!AWS_@}" http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
export AWS_EC2_METADATA_DISABLED=true HOME=$work XDG_CACHE_HOME=$work/cache XDG_CONFIG_HOME=$work/config
cd "$work"

say() { printf '== address (%ss): %s\n' "$SECONDS" "$*"; }
fail() { echo "address: $*" >&2; exit 1; }
cleanup() {
  local code=$?
  if ((code != 0)); then tail -n 6 "$work"/*.log >&2; fi
  exec 2>/dev/null # bash tells of everybody who is killed
  for pid in $(jobs -p); do kill -KILL "$pid" 2>/dev/null || true; done
  wait
  rm -rf "$work"
}
trap cleanup EXIT

# within SECONDS SENTENCE COMMAND... waits until the command succeeds.
within() {
  local deadline=$((SECONDS + $1))
  until "${@:3}" >last.log 2>&1; do
    ((SECONDS < deadline)) || fail "$2, after $1 seconds"
    sleep 1
  done
}

on() { nsenter -t "${machine[$1]}" -n -m -u env -C "$work" "${@:2}"; }
dfs() { (source s1/env && exec "$binary" "$@"); }
start() {
  nsenter -t "${machine[$1]}" -n -m -u "$binary" server --quiet --dir "$work/s$1" "${@:2}" </dev/null >>"s$1.log" 2>&1 &
  server[$1]=$!
}
end() { kill "-$2" "${server[$1]}" && { wait "${server[$1]}" 2>/dev/null || true; }; }
holders() { for n in "${!machine[@]}"; do [[ $(on "$n" ip -o address show to "$1") ]] && echo "$n"; done || true; }
has_one_holder() { [[ $(holders "$1") == [1-4] ]]; }
has_left() { has_one_holder "$1" && [[ $(holders "$1") != "$2" ]]; }

make_machine() {
  local n=$1
  unshare --net --mount --uts sleep infinity &
  machine[$n]=$!
  within 10 "machine $n does not start" grep -qx sleep "/proc/${machine[$n]}/comm"
  ip link add "port$n" type veth peer name eth0 netns "${machine[$n]}"
  ip link set "port$n" master lan up
  on "$n" sh -ec "hostname host$n; ip link set lo up; ip link set eth0 up; ip address add 10.0.0.$n/24 dev eth0
    for dir in /run /mnt /etc/keepalived /var/lib/samba /var/cache/samba /var/log/samba; do mount -t tmpfs -o mode=755 none \$dir; done
    mkdir /run/spool /run/samba /var/lib/samba/private /mnt/team; mount --bind systemctl /usr/bin/systemctl"
  mkdir -m 700 "s$n"
  echo "gateway: {sftp: ':9102'}" >"s$n/config.yaml"
}

# start_keepalived N SED-SCRIPT FILE... installs packaged files as the runbook says.
start_keepalived() {
  (cd "$root/packaging/keepalived" && sed "$2" "${@:3}") | on "$1" tee /etc/keepalived/keepalived.conf >/dev/null
  on "$1" install "$root/packaging/keepalived/check-share" /etc/keepalived/
  on "$1" keepalived --dont-fork --log-console --no-syslog --vrrp </dev/null >>"keepalived$1.log" 2>&1 &
}

cat >systemctl <<END
#!/bin/bash
# Stands in for the units dfs-mount@team and smbd.
case "\$*" in
  *" start "*) setsid flock -n /run/share.lock $work/share </dev/null >>$work/share-\$(hostname).log 2>&1 & ;;
  *" stop "*) [[ ! -s /run/share.group ]] || { kill -- "-\$(</run/share.group)"; rm -f /run/share.group /run/share.active; } ;;
  *" is-active "*) [[ -e /run/share.active ]] ;;
esac
END
cat >share <<END
#!/bin/bash
echo \$PPID >/run/share.group
source $work/s1/env
until mountpoint -q /mnt/team; do
  [[ \$(jobs -r) ]] || $binary mount --foreground --exclusive --allow-other --root /shares/team --spool-dir /run/spool /mnt/team &
  sleep 3
done
touch /run/share.active
smbd --foreground --no-process-group --configfile $work/smb.conf
rm -f /run/share.active
END
chmod 755 systemctl share
sed 's/^valid users.*/guest ok = yes\nforce user = root/; s/^load printers.*/&\nmap to guest = bad user/' "$root/packaging/samba/smb.conf" >smb.conf

# The writer has the default retries of boto3, and the read timeout that the runbook advises.
cat >client.py <<'END'
import os, sys, time, urllib.request, ssl, boto3, botocore.config
s3 = boto3.client("s3", endpoint_url=os.environ["AWS_ENDPOINT_URL"], config=botocore.config.Config(read_timeout=25, signature_version="s3v4"))
body = lambda key: key.encode() * 5000
part = b"x" * (5 << 20)
if sys.argv[1] == "write":
    while True:
        key = "k%d" % time.time_ns()
        s3.put_object(Bucket="data", Key=key, Body=body(key))
        print(key, flush=True)
        time.sleep(0.3)
elif sys.argv[1] == "begin":
    upload = s3.create_multipart_upload(Bucket="data", Key="parts")["UploadId"]
    tag = s3.upload_part(Bucket="data", Key="parts", UploadId=upload, PartNumber=1, Body=part)["ETag"]
    print(upload, tag, s3.generate_presigned_url("get_object", {"Bucket": "data", "Key": "parts"}))
else:
    upload, first, link = open("begun").read().split()
    second = s3.upload_part(Bucket="data", Key="parts", UploadId=upload, PartNumber=2, Body=b"end")["ETag"]
    parts = [{"PartNumber": 1, "ETag": first}, {"PartNumber": 2, "ETag": second}]
    s3.complete_multipart_upload(Bucket="data", Key="parts", UploadId=upload, MultipartUpload={"Parts": parts})
    assert urllib.request.urlopen(link, context=ssl.create_default_context(cafile="s1/ca.pem")).read() == part + b"end"
    for key in open("acknowledged").read().split():
        assert s3.get_object(Bucket="data", Key=key)["Body"].read() == body(key), key
END
boto() { (source app.env && exec /usr/bin/python3 client.py "$@"); }
start_writer() {
  (source app.env && exec /usr/bin/python3 client.py write) >>acknowledged 2>>boto3.log &
  writer=$!
}
has_written() { kill -0 "$writer" && (($(wc -l <acknowledged) >= $1)); }
get() { curl -fsS -m 10 -o /dev/null --cacert s1/ca.pem "$@"; }
smb() { smbclient -N -t 10 "//$share/team" -c "$1"; }
printf '#!/bin/sh\necho "$DFS_KEY"\n' >password && chmod +x password

# clients_work makes sure that each client can write a file and read it back.
clients_work() {
  within 90 "boto3 does not get on" has_written $(($(wc -l <acknowledged) + 3))
  head -c 100000 /dev/urandom >sent
  (
    source app.env
    remote=":s3,provider=Other,env_auth=true,no_check_bucket=true,endpoint='$AWS_ENDPOINT_URL':data/rclone"
    env -u AWS_CA_BUNDLE rclone -q --ca-cert s1/ca.pem copyto sent "$remote"
    env -u AWS_CA_BUNDLE rclone -q --ca-cert s1/ca.pem cat "$remote" | cmp - sent
    rm -f received
    printf 'put sent /s3/data/sftp\nget /s3/data/sftp received\n' | SSH_ASKPASS=$work/password SSH_ASKPASS_REQUIRE=force \
      sftp -q -F none -o UserKnownHostsFile=known_hosts -o StrictHostKeyChecking=accept-new -P 9102 "admin@$name" >sftp.log
    cmp sent received
    get -H "Authorization: Bearer $DFS_KEY" "https://$name:8000/ui/api/list?path=/"
  )
}

# fault SENTENCE HARM REPAIR runs two functions with the number of the holder.
fault() {
  local holder next
  holder=$(holders $address)
  say "host$holder holds the address, and $1"
  "$2" "$holder"
  within 60 "the address has not left host$holder" has_left $address "$holder"
  clients_work
  next=$(holders $address)
  "$3" "$holder"
  within 120 "the cluster does not recover" dfs status
  [[ $(holders $address) == "$next" ]] || fail "the address has moved from host$next to: $(holders $address)"
}
routes() { for n in "${!machine[@]}"; do ((n == $2)) || on "$2" ip route "$1" blackhole "10.0.0.$n"; done; }
unplug() { ip link set "port$1" down; }
plug() { ip link set "port$1" up; }
crash() { end "$1" KILL; }
stop() { end "$1" TERM; }
freeze() { kill -STOP "${server[$1]}"; }
thaw() { kill -CONT "${server[$1]}"; }
cut_off() { routes add "$1"; }
connect() { routes del "$1"; }

ip link set lo up
ip link add lan type bridge
ip address add 10.0.0.254/24 dev lan
ip link set lan up
printf '127.0.0.1 localhost\n%s %s\n' $address $name >hosts
mount --bind hosts /etc/hosts
for n in 1 2 3 4; do make_machine $n; done
start 1 --init
within 90 "host1 does not start" test -s s1/env
for n in 2 3; do
  start $n --join-file "$work/s1/join-token"
  within 90 "host$n does not join" test -s s$n/env
done
dfs admin config set address $name,$address
dfs mkdir -p /shares/team
dfs admin key show admin --env >app.env
grep -q "^export AWS_ENDPOINT_URL=https://$name:9100" app.env || fail "the variables of a key lack the address"
dfs doctor >doctor.log && fail "dfs doctor passes while nobody holds the address"

say "host4 joins with --bind, gets no vote, and is the first holder"
start 4 --join-file "$work/s1/join-token" --bind 10.0.0.4
within 90 "host4 does not join" test -s s4/env
start_keepalived 4 s/127.0.0.1/10.0.0.4/ dfs.conf
within 30 "host4 does not serve the address" get "https://$address:8000/"
for n in 1 2 3; do start_keepalived $n '' dfs.conf samba.conf; done
within 90 "the new cluster is not healthy" dfs status
dfs doctor >doctor.log || true
[[ $(grep -c '^ok  *address' doctor.log) == 2 ]] || fail "dfs doctor does not find both addresses well"
: >acknowledged
start_writer
clients_work
boto begin >begun

fault "restarts" stop start
fault "is killed" crash start
fault "is frozen" freeze thaw
fault "is cut off from the other servers" cut_off connect
fault "loses its link" unplug plug

within 120 "nobody serves the share" smb "put sent first"
holder=$(holders $share)
say "host$holder serves the share, and loses its link"
unplug "$holder"
within 180 "the share does not move" smb "get first received"
cmp sent received
plug "$holder"
within 120 "the cluster does not recover" dfs status
has_one_holder $share || fail "these hold the address of the share: $(holders $share)"
clients_work

say "the quorum is lost"
kill "$writer"
wait "$writer" 2>/dev/null || true
crash 1
crash 2
is_unavailable() { [[ $(curl -s -m 10 -o /dev/null -w '%{http_code}' --cacert s1/ca.pem "https://$name:9100/minio/health/ready") == 503 ]]; }
within 90 "S3 does not say 503" is_unavailable
has_one_holder $address || fail "without a quorum, these hold the address: $(holders $address)"
get "https://$name:8000/" || fail "without a quorum, the address has no dashboard"
start 1
start 2
within 120 "the cluster does not recover" dfs status
within 30 "S3 does not recover" get "https://$name:9100/minio/health/ready"

boto end
say "all is as the page says: $(wc -l <acknowledged) objects are there, and no call of boto3 has failed"
