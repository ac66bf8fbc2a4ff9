//go:build linux

package troubles

import (
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/health"
)

func encryptionTroubles() []trouble {
	return []trouble{{
		name:  "a server gets a master key, and its directory is plain",
		bring: func(s *scene) { s.restart("s2", "--master-key", s.MasterKey()) },
		finds: []finding{{health.DirectoryPlain, health.Healthy, "not encrypted"}},
		remedy: []step{look("dfs admin encryption status", "plain"), byHand(func(s *scene) {
			for _, id := range s.Servers() {
				s.copyIntoEncrypted(id)
			}
		})},
	}, {
		name: "the master key lies on the disk that it protects",
		bring: func(s *scene) {
			file := filepath.Join(s.systemDisk("s2"), "master.key")
			s.do("cp -p %s %s", s.MasterKey(), file)
			s.restart("s2", "--master-key", file)
		},
		finds:  []finding{{health.KeyExposed, health.Healthy, "same disk"}},
		remedy: []step{byHand(func(s *scene) { s.restart("s2", "--master-key", s.MasterKey()) })},
	}, {
		name: "an encrypted directory loses its key",
		bring: func(s *scene) {
			s.must(unix.Removexattr(s.Dir("s2"), "user.dfs.key"))
			s.restart("s2", "--master-key", s.MasterKey())
		},
		finds:  []finding{{health.KeyLost, health.AtRisk, "DO NOT REBOOT"}},
		remedy: []step{look("dfs admin encryption status", "LOST"), byHand(func(s *scene) { s.copyIntoEncrypted("s2") })},
	}}
}

// copyIntoEncrypted replaces the directory of a server with an encrypted copy.
func (s *scene) copyIntoEncrypted(id string) {
	s.stop(id)
	s.do("mv %[1]s %[1]s.plain", s.Dir(id))
	s.must(s.Command("encryption", "init", s.Dir(id), "--master-key", s.MasterKey()).Run())
	s.do("cp -a --no-preserve=xattr %[1]s.plain/. %[1]s", s.Dir(id))
	s.do("rm -r %s.plain", s.Dir(id))
	s.restart(id, "--master-key", s.MasterKey())
}
