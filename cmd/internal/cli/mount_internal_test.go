package cli

import (
	"strings"
	"testing"
)

func TestFromFstab(t *testing.T) {
	for given, want := range map[string]string{
		"dfs:/ /mnt -o rw,dev,suid": "mount /mnt --root=/",
		"dfs:/a /mnt -o ro,_netdev,x-systemd.automount,allow_other,key-file=/k_1,namenodes=https://a,namenodes=https://b": "mount /mnt --root=/a --read-only --allow-other --key-file=/k_1 --namenodes=https://a,https://b",
		"dfs:/ /mnt -o sync":                                           "mount /mnt --root=/ --sync", // which is refused, not ignored
		"dfs:/ /mnt -o ro,noexec,rw,exec,noexec":                       "mount /mnt --root=/ --noexec",
		"dfs:/ /mnt -o ro,remount,acl,user_id=0,group_id=0,max_read=1": "mount /mnt --root=/ --read-only --remount",
		"sync a -o dfs:/b":                                             "sync a -o dfs:/b",
		"":                                                             "",
	} {
		if got := strings.Join(fromFstab(strings.Fields(given)), " "); got != want {
			t.Errorf("%q: got %q, want %q", given, got, want)
		}
	}
}
