# shellcheck shell=bash
# pgBackRest backs up a PostgreSQL, archives its WAL, and restores both after the data is lost.
aws --endpoint-url "$AWS_ENDPOINT_URL" s3 mb s3://postgres
work=$(mktemp -d)
bin=$(printf '%s\n' /usr/lib/postgresql/*/bin | tail -n 1)
postgres() { runuser -u postgres -- env PGHOST="$work" PGBACKREST_CONFIG="$work/conf" "$@"; }
trap 'postgres "$bin/pg_ctl" -D "$work/data" -m immediate stop || true; rm -rf "$work"' EXIT
cd "$work"
cp "$CERTIFICATE" ca.crt
cat >conf <<CONF
[global]
repo1-type=s3
repo1-path=/main
repo1-s3-bucket=postgres
repo1-s3-endpoint=localhost
repo1-s3-region=us-east-1
repo1-s3-uri-style=path
repo1-s3-key=$AWS_ACCESS_KEY_ID
repo1-s3-key-secret=$AWS_SECRET_ACCESS_KEY
repo1-storage-port=$TLS_PORT
repo1-storage-ca-file=$work/ca.crt
repo1-retention-full=1
compress-type=none
start-fast=y
log-level-file=off
lock-path=$work
spool-path=$work
[main]
pg1-path=$work/data
pg1-socket-path=$work
CONF
chown -R postgres .
postgres "$bin/initdb" -N -D data
cat >>data/postgresql.conf <<CONF
listen_addresses = ''
unix_socket_directories = '$work'
archive_mode = on
archive_command = 'pgbackrest --stanza=main archive-push %p'
CONF
sql() { postgres "$bin/psql" -Atc "$1"; }
postgres "$bin/pg_ctl" -D data -l log -w start
postgres pgbackrest --stanza=main stanza-create
sql 'create table t as select i, md5(i::text) m from generate_series(1, 100000) i'
postgres pgbackrest --stanza=main --type=full backup
sql "insert into t values (0, 'only in the WAL')"
summary='select count(*), md5(string_agg(m, $$$$ order by i)) from t'
before=$(sql "$summary")
postgres pgbackrest --stanza=main check

postgres "$bin/pg_ctl" -D data -m immediate stop
rm -rf data
postgres pgbackrest --stanza=main restore
postgres "$bin/pg_ctl" -D data -l log -w start
for _ in $(seq 600); do [[ $(sql 'select pg_is_in_recovery()') == f ]] && break; sleep 0.2; done
[[ $(sql "$summary") == "$before" ]]
