#!/usr/bin/env bash
# shellcheck disable=SC1091 # TestPages writes page.sh
export RCLONE_S3_UPLOAD_CUTOFF=6M
mkdir -p work/notes
head -c 12M /dev/urandom >work/large
echo one >work/notes/a
echo two >work/notes/b

. ./page.sh

rm work/notes/a
echo three >work/notes/b
rclone sync work dfs:work
rclone check work dfs:work
rclone check --download work dfs:work
