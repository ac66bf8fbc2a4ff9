//go:build linux

package faults

import (
	"net/http"
	"os"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestServers(t *testing.T) {
	Duration(t)
	disk := Disk{Kind: Ext4, Size: 320 << 20}
	server := Server{SystemDisk: disk, DataDisks: []Disk{disk}, Env: []string{"DFS_DATANODE_RESERVE=1MiB"}, Flags: []string{"--voters", "1"}}
	b := New(t, Options{Servers: []Server{server, server}, Network: Namespaces})
	if voters := b.NameNodes(); !slices.Equal(voters, []string{"s1"}) {
		t.Errorf("the voters are %v", voters)
	}
	key := b.Key("alice", "write:/")
	dir, _ := b.Mount(key)
	if err := os.WriteFile(dir+"/f", []byte("hello"), 0o600); err != nil {
		t.Fatal(err)
	}
	b.PowerCut()
	b.StartAll()
	b.WaitReady()

	session, hangUp, err := b.SFTP("s2", "alice", key, virtual.Timeout)
	if err != nil {
		t.Fatal(err)
	}
	defer hangUp()
	if info, err := session.Stat("/f"); err != nil || info.Size() != 5 {
		t.Errorf("SFTP shows %v, %v", info, err)
	}
	for url, want := range map[string]int{b.S3URL("s1") + "/data/f": http.StatusForbidden, b.WebDAVURL("s2") + "/f": http.StatusUnauthorized} {
		response, err := b.GatewayClient().Head(url)
		if err != nil || response.StatusCode != want {
			t.Errorf("%s without a key: %v, %v; want %d", url, response, err, want)
		}
	}
}
