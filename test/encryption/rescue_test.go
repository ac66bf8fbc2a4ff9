//go:build linux

package encryption

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// firstWithEncryption is the commit of release 0.8.0.
const firstWithEncryption = "4bfdb86f"

// 'rsync -X' deletes the attribute of its target, and 0.8.0 calls the result healthy.
func TestClusterWithLostKeysIsUpgradedAndRescued(t *testing.T) {
	s := newSite(t, faults.Options{})
	old := faults.Earlier(t, firstWithEncryption)
	id := s.NewServer(server(1))
	dirs := append(s.Dirs(id), s.Dir(id))
	for _, dir := range dirs {
		cmd := s.local("encryption", "init", dir, "--master-key", s.MasterKey())
		cmd.Path = old
		s.run(cmd)
		s.must(unix.Removexattr(dir, attribute))
	}
	s.SetBinary(id, old)
	s.StartServer(id, "--init", "--quiet")
	s.ServerFile(id, "env")
	s.UseSecretOf(id)
	s.WaitReady()
	s.store()
	s.Stop(id)
	s.start(id)
	isLost := func(d health.Directory) bool { return d.Encryption.KeyLost() }
	s.awaitDirectories("the reports of 0.8.0 show the loss", isLost)
	s.refuses("a reboot would destroy", s.Command("admin", "reboot-check", id, "--allow-outage"))

	s.Stop(id)
	s.SetBinary(id, "")
	s.start(id)
	if status := s.awaitDirectories("all keys are lost", isLost); status.Findings[0].Cause != health.KeyLost {
		t.Errorf("the findings are %+v", status.Findings)
	}
	s.refuses("a reboot would destroy", s.Command("admin", "reboot-check", id, "--allow-outage"))
	s.refuses("has lost its key", s.Command("admin", "encryption", "require"))
	s.refuses("has lost its key", s.local("encryption", "unlock", s.Dir(id), "--master-key", s.MasterKey()))
	if said := s.dfs("admin", "encryption", "status"); !strings.Contains(said, "LOST") {
		t.Errorf("the status of the encryption is:\n%s", said)
	}

	s.Stop(id)
	s.migrate(dirs)
	s.Remount(id, nil)
	s.start(id)
	s.awaitDirectories("all have a key", func(d health.Directory) bool { return d.Encryption.Key != "" })
	s.expectStored()
	s.dfs("admin", "reboot-check", id, "--allow-outage")
	s.dfs("admin", "encryption", "require")
}
