//go:build linux

package encryption

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

func TestDiskAddedOnlineIsEncrypted(t *testing.T) {
	s := newSite(t, faults.Options{})
	id := s.found(server(1))
	s.store()
	first := s.Dirs(id)[0]

	unsuitable, _ := s.OfferDataDisk(id, faults.Disk{Kind: faults.Tmpfs, Size: disk.Size})
	s.refuses("LUKS", s.Command("admin", "disk", "add", id, unsuitable))
	s.expectEmpty(unsuitable)

	second, added := s.OfferDataDisk(id, disk)
	s.dfs("admin", "disk", "add", id, second)
	added()
	s.awaitFile(filepath.Join(first, "encryption-required"))
	s.dfs("admin", "disk", "remove", id, first)
	s.WaitUntil("the first disk is empty", func() bool {
		left, err := os.ReadDir(first)
		return err == nil && len(left) == 0
	})

	t.Log("a rotation covers the new disk, and leaves the removed one alone")
	before := s.listing(first)
	newKey, fingerprint := s.newKey("new.key")
	s.shell("cat %[1]s %[2]s > %[1]s.both && cat %[1]s.both > %[2]s", newKey, s.MasterKey())
	s.Signal(id, syscall.SIGHUP)
	s.awaitDirectories("all have the new key", func(d health.Directory) bool { return d.Dir != first && d.Encryption.Key == fingerprint })
	s.Stop(id)
	if after := s.listing(first); after != before {
		t.Errorf("the removed disk has changed from\n%s\nto\n%s", before, after)
	}

	s.EraseDataDisk(id, first)
	m, found := &markers{site: s, all: map[string]string{"content": "precious precious"}}, make(map[string]bool)
	s.Remount(id, func(image string) { m.search(image, found) })
	if found["content"] {
		t.Error("an image has the content")
	}
	s.StartServer(id, "--master-key", newKey)
	s.WaitReady()
	s.expectStored()

	t.Log("without its key, a server adds no disk")
	s.Stop(id)
	s.StartServer(id)
	s.WaitReady()
	s.dfs("put", "-q", "disks_test.go", "/") // until it has heard from a leader, a DataNode takes no chunk and no command
	plain, _ := s.OfferDataDisk(id, disk)
	s.refuses("requires encryption", s.Command("admin", "disk", "add", id, plain))
	s.expectEmpty(plain)
}

func (s *site) expectEmpty(dir string) {
	s.t.Helper()
	if left := strings.TrimSpace(s.shell("ls -A %s", dir)); left != "" {
		s.t.Errorf("%s has %s", dir, left)
	}
}
