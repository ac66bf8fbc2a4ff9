#!/usr/bin/env bash
# shellcheck disable=SC1091 # TestPages writes page.sh
# Debian's aws ignores endpoint_url.
aws() { command aws --endpoint-url "$(sed -n 's/^endpoint_url = //p' ~/.aws/config)" "$@"; }
dfs mkdir -p /s3/scans
echo page >scan.pdf

. ./page.sh

dfs cat /s3/scans/in/scan.pdf | cmp - scan.pdf
if aws s3 cp scan.pdf s3://scans/elsewhere.pdf 2>refusal; then exit 1; fi
grep AccessDenied refusal
