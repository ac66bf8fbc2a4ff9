# shellcheck shell=bash disable=SC2154
# A service keeps a database open in WAL mode, and a job uses it too. The service leaves transactions
# that are not synced, as most programs do.

job() { sqlite3 -bail -cmd '.timeout 600000' "$dir/db" "$@"; }

prepare() {
  job 'pragma journal_mode = wal' 'create table steps (n integer primary key)' 'create table filler (bytes)' \
    'insert into filler select randomblob(200) from generate_series(1, 500)' >/dev/null
}

start() {
  job 'create table if not exists later (x)' 'insert into later values (1)' 'pragma wal_checkpoint' >/dev/null
  coproc service { sqlite3 -bail -cmd '.timeout 600000' "$dir/db"; }
}

step() {
  local answer
  echo "pragma synchronous = full; insert or replace into steps values ($1);
    pragma synchronous = normal; insert into filler values (randomblob(9000)); select $1;" >&"${service[1]}"
  read -r answer <&"${service[0]}"
  [[ $answer == "$1" ]]
}

check() {
  [[ $(job 'pragma integrity_check') == ok ]]
  [[ $(job "select count(*) from steps where n <= $1") == "$1" ]]
  (($(job 'select count(*) from filler') >= 500))
}
