#!/usr/bin/env bash
# shellcheck disable=SC1091 # TestPages writes page.sh
dfs mkdir -p /s3/shelf

. ./page.sh

mkdir shelf/books shelf/empty
echo hello >shelf/books/one
[[ $(ls shelf) == $'books\nempty' ]]
dfs cat /s3/shelf/books/one | grep hello
rmdir shelf/empty
umount shelf
