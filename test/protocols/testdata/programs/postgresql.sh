# shellcheck shell=bash disable=SC2154
# PostgreSQL commits rows while its configuration is reloaded and queries are cancelled all the time.

bin=$(dirname "$(find /usr/lib/postgresql -name initdb -print -quit)")
as_owner=(setpriv --reuid nobody --regid nogroup --clear-groups)

query() { "$bin/psql" -qAt -h "$state" -U nobody -d postgres -v ON_ERROR_STOP=1 "$@"; }

prepare() {
  chown nobody "$state"
  "${as_owner[@]}" "$bin/initdb" --no-sync --data-checksums --wal-segsize 1 "$state/template" >/dev/null
  find "$state/template/base" -mindepth 1 -maxdepth 1 | sort -V | head -n -1 | xargs rm -r # only the database postgres is used
  cp -a "$state/template/." "$dir"
}

start() {
  "${as_owner[@]}" "$bin/postgres" -D "$dir" -k "$state" -h '' -c restart_after_crash=off -c autovacuum=off \
    -c recovery_init_sync_method=syncfs -c dynamic_shared_memory_type=sysv 2>>"$state/log" &
  server=$!
  until "$bin/pg_isready" -q -h "$state" -U nobody -d postgres; do
    kill -0 "$server" || { cat "$state/log" >&2 && false; }
    sleep 0.5
  done
  query -c 'set client_min_messages = warning' -c 'create table if not exists steps (n int primary key)' -c 'create table if not exists filler (n int)'
  while sleep 0.5; do kill -HUP "$server"; done &
  reloads=$!
  while sleep 0.5; do # the timeout is a SIGINT to the backend
    query -c 'set statement_timeout = 200' -c 'insert into filler select generate_series(1, 300)' 2>/dev/null || true
  done &
  cancels=$!
}

step() { query -c "insert into steps values ($1) on conflict do nothing"; }

check() { [[ $(query -c "select count(*) from steps where n <= $1") == "$1" ]]; }

stop() {
  kill "$reloads" "$cancels"
  kill -INT "$server"
  wait "$server"
  "${as_owner[@]}" "$bin/pg_checksums" --check -D "$dir" >/dev/null
}
