#!/usr/bin/env bash
# Cuts the power of the role's cluster, and gives it back to each part after a random delay. From then
# on it only watches. At last it switches them off and on by the runbook. Called by run.sh.
# shellcheck disable=SC2154,SC2016 # run.sh exports them; for the inner shell
set -euo pipefail
# shellcheck source=scripts/ansible/site.sh
. scripts/ansible/site.sh

cuts=${CUTS:-10} longest=${DELAY:-180} seed=${SEED:-$RANDOM}
parts=(start_key_server start_store)
for host in "${hosts[@]}"; do parts+=("power_on $host" "attach $host system" "attach $host data"); done

# add_programs gives host2 a program that writes whether or not the mount is there, and one that is tied to it.
add_programs() {
  local units=/run/host2/etc/systemd/system
  cat >"$units/careless.service" <<'END'
[Service]
ExecStart=sh -c 'while :; do date >/mnt/photos/careless; sleep 3; done'
StandardError=null
END
  cat >"$units/tied.service" <<'END'
[Service]
ExecStart=sh -c 'cp /etc/hostname /mnt/photos/tied-$INVOCATION_ID && exec sleep infinity'
END
  sed 's/@team/@photos/' packaging/samba/dfs-mount.conf | install -D -m 644 /dev/stdin "$units/tied.service.d/mount.conf"
  install -D -m 644 -t "$units/dfs-mount@.service.d" packaging/keepalived/after-keepalived.conf
  on host2 'systemctl --quiet add-wants dfs-mount@photos.service tied && systemctl --quiet add-wants multi-user.target careless && systemctl start tied careless'
}

cut_power() {
  local name
  power_off "${hosts[@]}"
  for name in "${!service[@]}"; do
    kill -KILL "${service[$name]}"
    wait "${service[$name]}" 2>/dev/null || true
  done
}

# return_power NUMBER starts each part at its time.
return_power() {
  local part plan=() delay began=$SECONDS
  RANDOM=$((seed + $1))
  for part in "${parts[@]}"; do plan+=("$((RANDOM % (longest + 1))) $part"); done
  mapfile -t plan < <(printf '%s\n' "${plan[@]}" | sort -n)
  (IFS=,; echo "${plan[*]}")
  for part in "${plan[@]}"; do
    delay=$((began + ${part%% *} - SECONDS))
    ((delay <= 0)) || sleep "$delay"
    ${part#* }
  done
}

# await_all NUMBER POINTS waits until all works, and checks what was stored before each cut.
await_all() {
  local patience=900 pause=3 began=$SECONDS served number host stray
  await by_s3 "photos/$1" -o /dev/null
  served=$((SECONDS - began))
  await on host2 'systemctl is-active tied && test -s "/mnt/photos/tied-$(systemctl show --value --property InvocationID tied)"'
  await has_more_points "$2"
  await whole
  echo "after the last part, S3 has served within $served s, and all within $((SECONDS - began)) s"
  for ((number = 1; number <= $1; number++)); do
    by_s3 "photos/$number" | cmp - "file$number"
    on host2 "cat /mnt/photos/$number" | cmp - "file$number"
  done
  [[ $(for host in "${hosts[@]}"; do ip -netns "$host" -o address show to 10.0.0.100; done | wc -l) == 1 ]] || fail "the address has not one holder"
  stray=$(find /run/host?.upper/{disk1,var/lib/dfs} /run/host2.upper/mnt/photos -mindepth 1)
  [[ ! $stray ]] || fail "this is in a bare mount point: $stray"
}

# store NUMBER writes a file through S3 and through the mount.
store() {
  head -c 2000000 /dev/urandom >"file$1"
  by_s3 "photos/$1" -T "file$1"
  on host2 "cat >/mnt/photos/$1 && sync /mnt/photos/$1" <"file$1"
}

make_site
step "the cluster"
play site.yml
mount_on host2
add_programs
await has_more_points 0
await whole
await by_s3 photos

for ((cut = 1; cut <= cuts; cut++)); do
  step "power cut $cut of $cuts, with SEED=$seed"
  store "$cut"
  before=$(points)
  cut_power
  return_power "$cut"
  await_all "$cut" "$before"
done

step "off and on by the runbook"
runbook=docs/runbooks/power.md
store "$cut"
before=$(points)
on host2 "$(block $runbook 'systemctl stop')"
on host1 "mkdir -p /backup; . /var/lib/dfs/env; $(block $runbook 'admin backup') --unencrypted; $(block $runbook '--for')" >/dev/null
for host in "${hosts[@]}"; do
  on "$host" "$(block $runbook poweroff)" || true # its end may cut the command off
  wait "${nspawn[$host]}" || fail "$host has not shut down"
  order=$(journalctl --directory "/run/$host/var/log/journal" --output cat --grep '^Stop(ping|ped) .*(DFS-Go server|Keepalive)' --lines 4 --reverse | tac)
  [[ $order == *Stopped*"DFS-Go server"*Stopping*Keepalive* ]] || fail "$host has not stopped its server before keepalived: $order"
done
power_off "${hosts[@]}"
boot host3 host1 host2
await_all "$cut" "$before"
on host1 ". /var/lib/dfs/env; $(block $runbook '--end')" >/dev/null
