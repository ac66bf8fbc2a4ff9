#!/bin/sh
# What a pod of the suite runs. It adds a row to a SQLite database each second, and sends each that it has committed
# out of the node, as "POD TOKEN". It never exits by itself, so only a probe can restart it. When it is told to stop,
# it takes ten seconds, and then adds a row with the token "stopped".
pod=$(hostname)

sql() { sqlite3 -bail -cmd '.timeout 120000' /data/db "$@"; }

stop() {
  kill "$sender" # sqlite3 ends at its next row
  sleep 10
  sql "insert into rows values ('$pod', 'stopped', null)"
  exit
}

statements() {
  echo "pragma journal_mode = $JOURNAL; pragma synchronous = full;"
  echo "create table if not exists rows (pod, token, filler); create index if not exists tokens on rows (token);"
  while true; do
    echo "insert into rows values ('$pod', hex(randomblob(8)), randomblob(3000));"
    echo "select pod || ' ' || token from rows where rowid = last_insert_rowid();"
    echo ".system sleep 1" # the turn of the other pod
  done
}

trap stop TERM
statements | sql | nc 10.8.0.1 7777 &
sender=$!
sleep 9999999 &
wait
