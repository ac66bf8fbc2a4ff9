#!/usr/bin/env bash
# shellcheck disable=SC1091,SC2154 # TestPages writes page.sh, which sets url
seq 100000 >plan.txt
head -c 1000 plan.txt >copy.txt # a download to resume

. ./page.sh

status() { dav -o /dev/null -w '%{http_code}' "$@" || true; }
cmp copy.txt plan.txt
[[ $(dfs ls /notes) == plan.txt ]]
dfs cat /notes/plan.txt | cmp - mine.txt
[[ $(status -T mine.txt "$url/plan.txt" -H "If-Match: $(cat etag)") == 412 ]]
seq 100000 | dav -T - "$url/piped"
dav "$url/piped" | cmp - plan.txt

token=$(dav -X LOCK "$url/locked" -o /dev/null -w '%header{lock-token}' \
  -d '<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>')
echo 'the plan' >locked
[[ $(status -T locked "$url/") == 423 ]]
dav -T locked "$url/" -H "If: ($token)"
dav -X UNLOCK "$url/locked" -H "Lock-Token: $token"
dfs cat /notes/locked | cmp - locked
