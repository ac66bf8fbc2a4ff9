#!/usr/bin/env bash
# shellcheck disable=SC1091 # TestPages writes page.sh
echo 'a password' >~/.restic-password
mkdir work
head -c 20M /dev/urandom >work/large
echo hello >work/small

. ./page.sh

diff -r work restored/work
restic --cacert dfs-ca.pem check --read-data
