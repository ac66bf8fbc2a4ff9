#!/usr/bin/env bash
# shellcheck disable=SC1091,SC2016 # TestPages writes page.sh; askpass expands its own variable
# ssh finds its home by the user ID, and asks for the password and about the host key.
printf '#!/bin/sh\ncat "$DFS_KEY_FILE"\n' >askpass
chmod +x askpass
export SSH_ASKPASS=$PWD/askpass SSH_ASKPASS_REQUIRE=force
options=(-F ~/.ssh/config -o StrictHostKeyChecking=accept-new -o UserKnownHostsFile="$PWD/known_hosts")
scp() { command scp "${options[@]}" "$@"; }
sshfs() { command sshfs "${options[@]}" -o password_stdin "$@" <"$DFS_KEY_FILE"; }

seq 100000 >report.txt
sftp "${options[@]}" -o BatchMode=no -b - dfs <<END
mkdir /reports
put -p report.txt /reports/first
ls -l /reports
END

. ./page.sh

trap 'umount reports' EXIT
scp dfs:/reports/report.txt back
cmp report.txt back
cp report.txt reports/draft
echo 100001 >>reports/draft
mv reports/draft reports/final
sync reports/final
dfs cat /reports/final | cmp - <(seq 100001)
cmp reports/first report.txt
