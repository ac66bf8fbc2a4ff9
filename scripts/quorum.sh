#!/usr/bin/env bash
# A small cluster of real processes on this machine: NameNodes that elect a
# leader, and DataNodes.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
home=${DFS_HOME:-$root/run}
[[ $home == /* ]] || home=$PWD/$home # the build changes the directory
http_base=${DFS_HTTP_BASE:-8000}
raft_base=${DFS_RAFT_BASE:-7000}
data_base=${DFS_DATA_BASE:-9000}
namenodes=${NAMENODES:-3}
datanodes=${DATANODES:-3}
patience=${DFS_PATIENCE:-60} # seconds to wait for a leader and for stops
read -ra namenode_flags <<<"${NAMENODE_FLAGS:-}"
read -ra datanode_flags <<<"${DATANODE_FLAGS:-}"
dfs=$home/dfs

# A cluster that was started with SECURE=1 stays secured.
scheme=http
chunk_scheme=http
unset DFS_SECRET_FILE DFS_KEY DFS_KEY_FILE
if [[ ${SECURE:-0} != 0 || -e $home/secret ]]; then
  scheme=https
  export DFS_SECRET_FILE=$home/secret
  namenode_flags+=(-secret-file "$home/secret")
  datanode_flags+=(-secret-file "$home/join")
  if [[ ${SECURE:-} == https ]]; then chunk_scheme=https; fi
fi

usage() {
  cat <<EOF
usage: scripts/quorum.sh COMMAND

  start         build dfs and client, start what is not running, wait for a leader and all DataNodes
  stop          stop all nodes
  status        show which nodes are running and which is the leader
  leader        print the ID of the leader
  kill-leader   kill the leader with SIGKILL and print its ID
  kill ID       kill one node with SIGKILL
  start-one ID  start one node again; a new NameNode, like nn$((namenodes + 1)), waits for 'dfs admin join'
  env           print the environment variables for dfs

Data, logs and pid files are in \$DFS_HOME (now $home).
Also: DFS_HTTP_BASE=$http_base DFS_RAFT_BASE=$raft_base DFS_DATA_BASE=$data_base NAMENODES=$namenodes DATANODES=$datanodes
NAMENODE_FLAGS and DATANODE_FLAGS are more flags for the daemons, separated by spaces.
SECURE=1 gives the cluster a secret; SECURE=https also encrypts the chunks.
EOF
}

die() { echo "quorum.sh: $*" >&2; exit 1; }

# check_number NAME VALUE LOWEST HIGHEST refuses what arithmetic would choke on.
check_number() {
  if [[ $2 =~ ^(0|[1-9][0-9]{0,4})$ ]] && (($2 >= $3 && $2 <= $4)); then return 0; fi
  echo "quorum.sh: $1 is '$2'; it must be a number from $3 to $4" >&2
  exit 2
}

check_number NAMENODES "$namenodes" 1 9
check_number DATANODES "$datanodes" 0 99
check_number DFS_HTTP_BASE "$http_base" 1 65400
check_number DFS_RAFT_BASE "$raft_base" 1 65400
check_number DFS_DATA_BASE "$data_base" 1 65400
check_number DFS_PATIENCE "$patience" 1 86400

# namenode_ids lists the founders of the Raft group, and the NameNodes that start-one has added.
namenode_ids() {
  local i
  for ((i = 1; i <= 9; i++)); do
    if ((i <= namenodes)) || [[ -e $home/nn$i.joins ]]; then echo "nn$i"; fi
  done
}

ids() {
  local i
  namenode_ids
  for ((i = 1; i <= datanodes; i++)); do echo "dn$i"; done
}

url_of() { echo "$scheme://localhost:$((http_base + ${1#nn} - 1))"; }

raft_of() { echo "localhost:$((raft_base + ${1#nn} - 1))"; }

urls() {
  local list="" id
  for id in $(namenode_ids); do list+="${list:+,}$(url_of "$id")"; done
  echo "$list"
}

peers() {
  local list="" i
  for ((i = 1; i <= namenodes; i++)); do list+="${list:+,}nn$i=$(raft_of "nn$i")@$(url_of "nn$i")"; done
  echo "$list"
}

# pid_of ID prints the process ID when that process is there and is ours: the
# number may have been given to another process since.
pid_of() {
  local file=$home/$1.pid pid
  [[ -s $file ]] || return 1
  pid=$(<"$file")
  [[ $(ps -o args= -p "$pid" 2>/dev/null) == "$dfs "*"-id $1 "* ]] || return 1
  echo "$pid"
}

# check_id ID refuses what is none of ours. It asks no grep: one that has found the
# line hangs up on who still writes, which then fails the pipeline.
check_id() {
  local id
  for id in $(ids); do
    if [[ $id == "$1" ]]; then return 0; fi
  done
  die "there is no node $1; the nodes are: $(ids | tr '\n' ' ')"
}

build() {
  mkdir -p "$home"
  "$root/scripts/build.sh" "$home" ./cmd/client
  if [[ $scheme == https ]]; then
    [[ -s $home/secret ]] || "$dfs" secret new >"$home/secret"
    "$dfs" secret join >"$home/join"
  fi
}

start_one() {
  local id=$1 i
  if pid_of "$id" >/dev/null; then return 0; fi
  i=$((${id:2} - 1))
  local -a args
  case $id in
    nn*) args=(namenode -id "$id" -addr ":$((http_base + i))" -raft-addr ":$((raft_base + i))" -meta-dir "$home/$id")
         if ((i >= namenodes)); then
           args+=(-join "$(urls)" -raft-advertise "$(raft_of "$id")" -advertise "$(url_of "$id")")
         elif ((namenodes > 1)); then
           args+=(-peers "$(peers)")
         fi
         args+=("${namenode_flags[@]}") ;;
    dn*) args=(datanode -id "$id" -addr ":$((data_base + i))" -self "$chunk_scheme://localhost:$((data_base + i))" -namenode "$(urls)" -data-dir "$home/$id" "${datanode_flags[@]}") ;;
  esac
  # In a session of its own, so that Ctrl-C here does not reach it.
  setsid "$dfs" "${args[@]}" </dev/null >>"$home/$id.log" 2>&1 &
  echo $! >"$home/$id.pid"
}

# add_namenode ID starts a NameNode that is no founder, and waits until it can be joined.
add_namenode() {
  local deadline=$((SECONDS + patience))
  touch "$home/$1.joins"
  start_one "$1"
  until { : <>"/dev/tcp/localhost/$((http_base + ${1#nn} - 1))"; } 2>/dev/null; do
    if ! kill -0 "$(<"$home/$1.pid")" 2>/dev/null; then
      rm "$home/$1.joins"
      fail_with_log "$1"
    fi
    ((SECONDS < deadline)) || die "$1 does not listen after $patience seconds; see $home/$1.log"
    sleep 0.1
  done
  echo "$1 waits for: dfs admin join $1 $(raft_of "$1") $(url_of "$1")"
}

# restart_node ID also knows of a NameNode that was removed. That one exits unless its meta-dir is new.
restart_node() {
  local group=""
  if [[ $1 == nn* ]]; then group=$(members); fi
  if [[ ! $group ]] || grep -qx "$1" <<<"$group" || pid_of "$1" >/dev/null; then
    start_one "$1"
  elif grep -qs '"cluster_id": *"[^"]' "$home/$1/identity.json"; then
    die "$1 was removed from the Raft group; to let it join again, move $home/$1 away, and repeat this command"
  else # its meta-dir is new, or it still waited for its join
    add_namenode "$1"
  fi
}

fail_with_log() {
  tail -n 5 "$home/$1.log" >&2
  die "$1 has exited; see $home/$1.log"
}

# was_removed ID tells whether a NameNode has exited because of 'dfs admin remove'.
was_removed() { [[ $(tail -n 1 "$home/$1.log" 2>/dev/null) == *"was removed from the Raft group"* ]]; }

# members lists the Raft group, and nobody while no NameNode responds.
members() {
  local table
  table=$("$dfs" --namenodes "$(urls)" --timeout 5s admin members 2>/dev/null) || true # it also fails when one is not well
  awk '$2 ~ /^(leader|voter|nonvoter)$/ { print $1 }' <<<"$table"
}

leader() {
  [[ -x $dfs ]] || return 1
  "$dfs" --namenodes "$(urls)" --timeout 5s admin leader 2>/dev/null
}

nodes_up() {
  local nodes
  nodes=$("$dfs" --namenodes "$(urls)" --timeout 5s --json nodes 2>/dev/null) || true # it also fails when one is not well
  grep -c '"state": *"up"' <<<"$nodes" || true # none is no failure
}

wait_ready() {
  local deadline=$((SECONDS + patience)) id
  until leader >/dev/null && (($(nodes_up) >= datanodes)); do
    for id in $(ids); do
      pid_of "$id" >/dev/null || was_removed "$id" || fail_with_log "$id"
    done
    ((SECONDS < deadline)) || die "no leader with $datanodes DataNodes after $patience seconds; see $home/*.log"
    sleep 0.2
  done
}

start() {
  build
  local id
  for id in $(ids); do start_one "$id"; done
  if ! (wait_ready); then
    local -a left=()
    for id in $(ids); do
      if pid_of "$id" >/dev/null; then left+=("$id"); fi
    done
    if ((${#left[@]} > 0)); then
      echo "quorum.sh: still running: ${left[*]}; scripts/quorum.sh stop stops them" >&2
    fi
    exit 1
  fi
  local group running=() outside=()
  group=$(members)
  for id in $(namenode_ids); do
    if ! grep -qx "$id" <<<"$group"; then
      outside+=("$id")
    elif pid_of "$id" >/dev/null; then
      running+=("$id")
    fi
  done
  echo "${#running[@]} NameNodes and $datanodes DataNodes are running; the leader is $(leader). Logs and data: $home"
  if ((${#outside[@]} > 0)); then echo "Not in the Raft group: ${outside[*]}"; fi
  cat <<EOF

Try next:
  eval "\$(scripts/quorum.sh env)"
  $home/client upload README.md /docs/README.md
  scripts/quorum.sh kill-leader
  $home/client cat /docs/README.md
  $home/client admin members
  scripts/quorum.sh stop
EOF
}

# started lists whom there is a pid file of: there may have been more nodes than
# the environment says now.
started() {
  local file
  for file in "$home"/[nd]n*.pid; do
    [[ -e $file ]] && basename "$file" .pid
  done
  return 0
}

stop() {
  local id pid deadline
  for id in $(started); do
    if pid=$(pid_of "$id"); then kill -TERM "$pid" 2>/dev/null || true; fi
  done
  deadline=$((SECONDS + patience))
  for id in $(started); do
    while pid=$(pid_of "$id"); do
      if ((SECONDS >= deadline)); then
        echo "quorum.sh: $id does not exit; killing it" >&2
        kill -KILL "$pid" 2>/dev/null || true
      fi
      sleep 0.1
    done
    rm -f "$home/$id.pid"
  done
}

kill_one() {
  local pid
  pid=$(pid_of "$1") || die "$1 is not running"
  kill -KILL "$pid"
  while pid_of "$1" >/dev/null; do sleep 0.02; done
}

status() {
  local id pid current group="" role
  current=$(leader) || current=""
  if [[ $current ]]; then group=$(members); fi
  for id in $(ids); do
    role=""
    if [[ $id == "$current" ]]; then
      role=", leader"
    elif [[ $id == nn* && $group ]] && ! grep -qx "$id" <<<"$group"; then
      role=", not in the Raft group"
    fi
    if pid=$(pid_of "$id"); then
      echo "$id running, pid $pid$role"
    else
      echo "$id not running$role"
    fi
  done
}

case ${1:-} in
  start) start ;;
  stop) stop ;;
  status) status ;;
  leader) leader || die "no NameNode is the leader" ;;
  kill-leader)
    id=$(leader) || die "no NameNode is the leader"
    kill_one "$id"
    echo "$id" ;;
  kill) check_id "${2:-}"; kill_one "$2" ;;
  start-one)
    start=restart_node
    if [[ ${2:-} == nn[1-9] ]] && ((${2#nn} > namenodes)) && [[ ! -e $home/$2.joins ]]; then
      start=add_namenode
    else
      check_id "${2:-}"
    fi
    [[ -x $dfs ]] || build
    "$start" "$2" ;;
  env)
    echo "export DFS_NAMENODES=$(urls)"
    if [[ $scheme == https ]]; then printf 'export DFS_SECRET_FILE=%q\n' "$DFS_SECRET_FILE"; fi ;;
  -h | --help | help) usage ;;
  *) usage >&2; exit 2 ;;
esac
