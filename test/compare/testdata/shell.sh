#!/usr/bin/env bash
# shell.sh DIR PROGRAM starts three servers, and runs the numbered lines of DIR/commands. It needs namespaces of its own.
# The lines of transcript.txt may use the functions of the first part.
set -o pipefail

# await COMMAND... repeats it until it succeeds. It ends the run if that does not happen.
await() {
  local deadline=$((SECONDS + 120))
  until "$@" >/var/lib/awaited 2>&1; do
    if ((SECONDS > deadline)); then
      echo "waited in vain for: $*" >&2
      cat /var/lib/awaited >&2
      exit 1
    fi
    sleep 0.5
  done
}

# when CONDITION COMMAND... repeats it until its JSON meets this condition of jq, and has the result of that run.
when() {
  await meets "$@"
  cat /var/lib/met
  return "$met_exit"
}
meets() {
  "${@:2}" >/var/lib/met
  met_exit=$?
  head -c 1500 /var/lib/met
  [[ $(jq "$1" /var/lib/met) == true ]]
}

# later NAME COMMAND... starts a job, and 'result NAME' has its result. 'allow SECONDS NAME' gives it that long to end.
declare -A pid
later() {
  "${@:2}" >"/var/lib/$1.stdout" 2>"/var/lib/$1.stderr" &
  pid[$1]=$!
}
allow() { timeout "$1" tail --pid "${pid[$2]}" -s 0.1 -f /dev/null || true; }
result() {
  wait "${pid[$1]}"
  local code=$?
  cat "/var/lib/$1.stdout"
  cat "/var/lib/$1.stderr" >&2
  return "$code"
}

# start N, stop N and crash N act on the server sN at 127.0.0.N. Its priority keeps other suites from causing elections.
start() {
  nice -n -10 dfs server --quiet --dir "/var/lib/s$1" "${@:2}" >>"/var/lib/s$1.log" 2>&1 &
  pid[s$1]=$!
}
stop() { kill "${pid[s$1]}" && wait "${pid[s$1]}"; }
crash() { kill -KILL "${pid[s$1]}" && ! wait "${pid[s$1]}"; }

# at_rest is a condition for 'when'. 'rest N' waits for it, with sN as the leader.
at_rest='.state == "healthy" and (.namenodes | map(select(.role != "nonvoter")) | length) == 3 and (.machines | all(.may_stop)) and (.datanodes | all(.server))'
rest() { await leads "s$1"; }
leads() {
  meets "$at_rest" dfs --json status || return
  if [[ $(jq -r .leader /var/lib/met) != "$1" ]]; then
    dfs admin transfer "$1"
    return 1
  fi
}

# s3 METHOD PATH [CURL_ARGUMENT...] sends a request as the key admin. curl signs a query as it is, so sort it, and write 'name='.
s3() { anonymous "$@" --aws-sigv4 aws:amz:us-east-1:s3 -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD'; }
anonymous() {
  local method=(-X "$1")
  if [[ $1 == HEAD ]]; then method=(--head); fi
  curl -sSiN --http1.1 --fail-with-body --cacert /var/lib/s1/ca.pem "${method[@]}" "$AWS_ENDPOINT_URL$2" "${@:3}"
}

# s3_xml METHOD PATH DOCUMENT sends it with its MD5.
s3_xml() { s3 "$1" "$2" -d "$3" -H "Content-MD5: $(printf %s "$3" | openssl md5 -binary | base64)" "${@:4}"; }

# header NAME and element NAME are those of the previous line's response.
header() { sed -n "s/^$1: \(.*\)\r/\1/Ip" "$previous"; }
element() { sed -n "s|.*<$1>\([^<]*\)</$1>.*|\1|p" "$previous"; }

# types is a filter that keeps only the keys of a JSON object, and the types of their values.
types() { jq 'map_values(type)'; }

# as KEY COMMAND... runs it with this key's credentials alone.
as() (
  credentials=$(dfs admin key show --env --endpoint "$AWS_ENDPOINT_URL" "$1") || exit # a new leader knows no gateway yet
  unset DFS_SECRET_FILE AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY
  eval "$credentials"
  "${@:2}"
)

# resize SIZE N changes the disk /var/lib/diskN, and waits until the cluster knows. Nothing fits on one of 100m; the usual size is 1g.
# The leader shows a heartbeat's disks at once, but places chunks by the DataNode's totals, which pass through the log first.
resize() {
  mount -o "remount,size=$1" "/var/lib/disk$2" &&
    await meets ".datanodes | any(.[].disks[]; .dir == \"/var/lib/disk$2/dfs\" and .capacity == $(numfmt --from=iec "${1^^}"))
      and all(.capacity == (.disks | map(.capacity) | add))" dfs --json status
}

# play VARIABLES runs the role on s1, with this mapping of YAML as the group's variables.
play() {
  echo "dfs: {hosts: {s1: {ansible_connection: local, ansible_become: false, ansible_python_interpreter: /usr/bin/python3}}, vars: $1}" >inventory.yml
  env -i PATH="$PATH" HOME="$HOME" LC_ALL=C.UTF-8 ANSIBLE_CONFIG=/var/lib/ansible.cfg \
    ansible-playbook -i inventory.yml /var/lib/packaging/ansible/site.yml 2>&1 | cat >&2
}

# start_unit DIR mounts as the job "unit", and keeps the status that it reports to systemd.
start_unit() {
  later notifications python3 -uc 'from socket import *
listener = socket(AF_UNIX, SOCK_DGRAM)
listener.bind("/var/lib/notify")
while True: print(listener.recv(4096).decode())'
  await test -S /var/lib/notify
  later unit env --default-signal NOTIFY_SOCKET=/var/lib/notify dfs mount --foreground "$1"
}

# stop_unit stops it as systemd stops dfs-mount@: with the unit's ExecStop, and then SIGTERM.
stop_unit() (
  export MAINPID=${pid[unit]}
  eval "$(sed -z 's/\\\n//g' /var/lib/packaging/systemd/dfs-mount@.service | sed -n 's/\$\$/$/g; s/%i/mnt/g; s/^ExecStop=-\?//p')"
  kill "$MAINPID" || true # it may have ended
)

# prepare_machine gives the role what it expects: /usr/bin/dfs, /var/lib/dfs, and a systemctl that says that the unit runs.
prepare_machine() {
  local disk
  ip link set lo up
  cd "$1"
  mkdir bin results home dfs s1 s2 s3 disk1 disk2 disk3 disk4
  touch program
  mount --bind "$2" program
  mount --rbind "$1" /var/lib
  cd /var/lib
  ln -s /var/lib/program bin/dfs
  cat >bin/systemctl <<'END'
#!/bin/sh
case "$*" in
  *is-enabled*) echo enabled ;;
  *is-system-running*) echo running ;;
  *StatusText*) sed -n 's/^STATUS=//p' /var/lib/notifications.stdout | tail -n 1 ;;
  *show*) printf 'LoadState=loaded\nActiveState=active\n' ;;
  "kill --signal "*) kill -s "$3" "$MAINPID" ;;
esac
END
  chmod +x bin/systemctl
  printf '[defaults]\ninternal_poll_interval = 0.05\n' >ansible.cfg # the default keeps a processor busy
  mount -t overlay -o lowerdir=/var/lib/bin:/usr/bin overlay /usr/bin
  for disk in home s1 s2 s3 disk1 disk2 disk3 disk4; do mount -t tmpfs -o size=1g,mode=755 tmpfs "$disk"; done
  mount --bind s1 dfs
  mkdir disk{1,2,3,4}/dfs
  export PATH=/usr/bin:/usr/sbin:$PATH HOME=/var/lib/home TMPDIR=/var/lib/home TZ=UTC LC_ALL=C.UTF-8 AWS_EC2_METADATA_DISABLED=true
  umask 022
  cd home
}

# start_cluster gives s3 a second disk.
start_cluster() {
  start 1 --init --id s1 --bind 127.0.0.1 --data-dir /var/lib/disk1/dfs
  await test -s /var/lib/s1/env
  start 2 --join-file /var/lib/s1/join-token --id s2 --bind 127.0.0.2 --data-dir /var/lib/disk2/dfs
  await test -s /var/lib/s2/env
  start 3 --join-file /var/lib/s1/join-token --id s3 --bind 127.0.0.3 --data-dir /var/lib/disk3/dfs,/var/lib/disk4/dfs
  await test -s /var/lib/s3/env
  # shellcheck disable=SC1091 # the server writes it
  . /var/lib/s1/env
  rest 1
}

set -e
prepare_machine "$@"
set +e
start_cluster
while read -r -u 9 line_number line_text; do
  eval "$line_text" </dev/null >"/var/lib/results/$line_number.stdout" 2>"/var/lib/results/$line_number.stderr" 9<&-
  echo $? >"/var/lib/results/$line_number.exit"
  previous=/var/lib/results/$line_number.stdout
done 9</var/lib/commands
