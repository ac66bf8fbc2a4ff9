package cli

import (
	"net"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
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

func TestMountLogReachesASyslogThatStartsLater(t *testing.T) {
	t.Chdir(t.TempDir()) // the path of a socket must be short
	log := hclog.New(&hclog.LoggerOptions{Name: "mount", Output: &syslogWriter{network: "unixgram", address: "log"}})
	log.Info("nobody listens")
	listener, err := net.ListenPacket("unixgram", "log")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	log.Warn("a file system operation failed", "error", "no quorum")
	message := make([]byte, 1024)
	n, _, err := listener.ReadFrom(message)
	const daemonWarning = "<28>"
	if got := string(message[:n]); err != nil || !strings.HasPrefix(got, daemonWarning) || !strings.Contains(got, `failed: error="no quorum"`) {
		t.Errorf("syslog got %q: %v", got, err)
	}
}
