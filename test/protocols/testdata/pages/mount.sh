#!/usr/bin/env bash
# shellcheck disable=SC1091 # TestPages writes page.sh
dfs mkdir /photos
head -c 3000000 /dev/urandom >beach.jpg

. ./page.sh

dfs cat /photos/beach.jpg | cmp - beach.jpg

dfs mount --root /photos photos
fio --name=check --directory=photos --size=4m --bs=4k --rw=randwrite --end_fsync=1 --verify=crc32c --output=fio.txt
rm photos/check.0.0
dfs umount photos

echo "$(command -v dfs)#dfs:/photos $PWD/photos fuse ro,key-file=$DFS_KEY_FILE,namenodes=${DFS_NAMENODES//,/,namenodes=} 0 0" >fstab
mount --fstab fstab "$PWD/photos"
cmp photos/beach.jpg beach.jpg
umount photos
