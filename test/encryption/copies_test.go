//go:build linux

package encryption

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

func hasAttribute(dir string) bool {
	size, err := unix.Getxattr(dir, attribute, nil)
	return err == nil && size > len("damaged")
}

// awaitFinding waits until the status has a finding, or until it does not.
func (s *site) awaitFinding(cause health.Cause, wanted bool) {
	s.t.Helper()
	operator := admin.New(s.Client())
	s.WaitUntil(fmt.Sprintf("the finding %s is there: %t", cause, wanted), func() bool {
		status, err := operator.Status(s.t.Context())
		return err == nil && status.Leader != "" && status.Has(cause) == wanted
	})
}

func TestCopiesOfAKeyMendEachOther(t *testing.T) {
	s := newSite(t, faults.Options{})
	id := s.found(server(1))
	s.store()
	dir, data := s.Dir(id), s.Dirs(id)[0]
	besideDir, besideData := filepath.Dir(dir)+"/dfs-keys", filepath.Dir(data)+"/dfs-keys"

	t.Log("the attributes are lost while the server is off, and so is the copy on the data disk")
	s.Stop(id)
	s.must(unix.Removexattr(dir, attribute))
	s.must(unix.Setxattr(data, attribute, []byte("damaged"), 0))
	s.must(os.RemoveAll(besideData))
	s.Remount(id, nil)
	s.start(id)
	s.expectStored()
	if !hasAttribute(dir) || !hasAttribute(data) {
		t.Fatal("the start has not restored the attributes")
	}

	t.Log("a running server restores either from the other")
	s.must(os.RemoveAll(besideDir))
	s.must(unix.Removexattr(data, attribute))
	s.awaitFile(besideDir + "/[0-9a-f]*")
	s.WaitUntil("the attribute is back", func() bool { return hasAttribute(data) })

	t.Log("it reports a copy that it cannot write, a key file that has changed, and the loss of all copies")
	s.Pause(id)
	s.shell("rm -r %[1]s && touch %[1]s", besideDir)
	s.Continue(id)
	s.awaitFinding(health.KeyNotCopied, true)
	stranger, _ := s.newKey("stranger.key")
	s.shell("cp -p %[1]s %[1]s.good && cat %[2]s > %[1]s", s.MasterKey(), stranger)
	s.awaitFinding(health.MasterKeyMissing, true)
	s.refuses("lacks the master key", s.Command("admin", "reboot-check", id, "--allow-outage"))
	s.shell("cat %[1]s.good > %[1]s", s.MasterKey())
	s.awaitFinding(health.MasterKeyMissing, false)
	s.must(unix.Removexattr(dir, attribute))
	s.awaitFinding(health.KeyLost, true)
}

func TestDiskThatMissesARotation(t *testing.T) {
	s := newSite(t, faults.Options{})
	id := s.found(server(2))
	s.store()
	s.Stop(id)
	s.PullDisk(id)
	s.start(id)
	newKey, fingerprint := s.newKey("new.key")
	s.shell("cp -a %[1]s/dfs-keys %[1]s/old-keys", s.Dir(id))
	s.shell("cp -p %[2]s %[2]s.old && cat %[1]s %[2]s.old > %[2]s", newKey, s.MasterKey())
	s.Signal(id, syscall.SIGHUP)
	s.awaitDirectories("the others have the new key", func(d health.Directory) bool { return d.Dir == s.Dirs(id)[1] || d.Encryption.Key == fingerprint })
	s.Stop(id)
	s.shell("cat %s > %s", newKey, s.MasterKey())
	s.PutBackDisk(id)
	s.Remount(id, nil)

	t.Log("without a copy under the new key, it is a failed disk")
	s.dfs("encryption", "unlock", s.Dir(id), "--master-key", s.MasterKey())
	s.shell("cd %s && mv dfs-keys new-keys && mv old-keys dfs-keys", s.Dir(id))
	s.start(id)
	s.awaitFinding(health.DiskBroken, true)

	t.Log("the copy in the directory of the server has taken part in the rotation, and brings the disk back")
	s.shell("cd %s && mv new-keys/* dfs-keys", s.Dir(id))
	s.awaitFinding(health.DiskBroken, false)
	s.awaitDirectories("all have the new key", func(d health.Directory) bool { return d.Encryption.Key == fingerprint })
	s.expectStored()
}

func TestInitsWithTwoKeysAtOnceLoseNoKey(t *testing.T) {
	s := newSite(t, faults.Options{})
	id := s.NewServer(faults.Server{SystemDisk: disk})
	other, _ := s.newKey("other.key")
	winners := make(map[string]string) // key files by directory
	for round := range 30 {
		dir := fmt.Sprint(s.Dir(id), "-", round)
		inits := make(map[string]*exec.Cmd)
		for _, key := range []string{s.MasterKey(), other} {
			inits[key] = s.local("encryption", "init", dir, "--master-key", key)
			s.must(inits[key].Start())
		}
		succeeded := 0
		for key, cmd := range inits {
			if cmd.Wait() == nil {
				winners[dir] = key
				succeeded++
			}
		}
		if succeeded != 1 {
			t.Fatalf("%d commands have succeeded for %s", succeeded, dir)
		}
	}
	s.shell("rm -r %s/dfs-keys", filepath.Dir(s.Dir(id))) // the attribute alone must do
	s.Remount(id, nil)
	for dir, key := range winners {
		s.dfs("encryption", "unlock", dir, "--master-key", key)
	}
}

func TestAnEncryptedSiteIsNotCopiedOrRestoredInPlain(t *testing.T) {
	encrypted := newSite(t, faults.Options{})
	id := encrypted.found(server(0))
	encrypted.store()
	archive, key := encrypted.Path("offsite"), encrypted.Path("offsite.key")
	encrypted.refuses("--unencrypted", encrypted.Command("offsite", "run", "/", archive))
	encrypted.shell("test ! -e %s", archive)
	encrypted.dfs("offsite", "run", "/", encrypted.Path("plain"), "--unencrypted")
	encrypted.dfs("offsite", "keygen", key)
	encrypted.dfs("offsite", "run", "/", archive, "--encryption-key", key)
	restore := []string{"offsite", "restore", archive, "dfs:/again", "--encryption-key", key}
	encrypted.dfs(restore...)
	encrypted.Stop(id)

	plain := &site{faults.New(t, faults.Options{Servers: []faults.Server{server(0)}}), t}
	plain.refuses("required encryption at rest, and this cluster does not", plain.Command(restore...))
	plain.refuses("/again", plain.Command("stat", "/again"))
	plain.dfs(append(restore, "--unencrypted")...)
}
