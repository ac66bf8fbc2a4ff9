#!/usr/bin/env bash
# shellcheck disable=SC1091 # TestPages writes page.sh
# Debian's aws ignores endpoint_url.
aws() { command aws --endpoint-url "$(sed -n 's/^endpoint_url = //p' ~/.aws/config)" "$@"; }
mkdir photos
head -c 20M /dev/urandom >photos/beach.jpg
echo hello >'photos/a + ü.txt'
touch photos/.keep photos/done

. ./page.sh

aws s3 sync s3://photos/2030 back
diff -r photos back
dfs cat /s3/photos/2030/beach.jpg | cmp - photos/beach.jpg
curl -fsS --cacert dfs-ca.pem "$(aws s3 presign 's3://photos/2030/a + ü.txt')" | grep hello
aws s3 rb --force s3://photos
