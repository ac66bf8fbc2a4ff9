#!/usr/bin/env bash
# This takes the page's settings and URL, and leaves /etc and /var/cache alone.
cache=$(mktemp -d /tmp/davfs2-demo.XXXXXX)
chgrp davfs2 "$cache"
chmod 775 "$cache" # its daemon is not root
install -m 644 dfs-ca.pem "$cache"
sed -i "s|/etc/davfs2/certs|$cache|" davfs2.conf
echo "cache_dir $cache" >>davfs2.conf
url=$(awk '$3 == "davfs" { print $1 }' page.md)
dfs mkdir /davfs2-demo
mkdir dav
mount -t davfs -o conf="$PWD/davfs2.conf",username=alice "${url}davfs2-demo" dav <"$DFS_KEY_FILE"
trap 'umount dav' EXIT

seq 100000 >numbers
mkdir dav/reports
cp numbers dav/reports/draft
mv dav/reports/draft dav/reports/final
cmp numbers dav/reports/final
[[ $(ls dav/reports) == final ]]

trap - EXIT
umount dav
rm -r "$cache"
dfs cat /davfs2-demo/reports/final | cmp - numbers
