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
		name:   "the file of the master key is emptied",
		bring:  func(s *scene) { s.do("cp -p %[1]s %[1]s.good && : > %[1]s", s.MasterKey()) },
		finds:  []finding{{health.MasterKeyMissing, health.AtRisk, "cannot unlock"}},
		remedy: []step{byHand(func(s *scene) { s.do("mv %[1]s.good %[1]s", s.Path("master.key")) })},
	}, {
		name:  "the second copy of a key cannot be written",
		bring: func(s *scene) { s.blockKeyCopies("s2") },
		finds: []finding{{health.KeyNotCopied, health.Healthy, "dfs-keys"}},
		remedy: []step{byHand(func(s *scene) {
			s.words["DIRECTORY"] = filepath.Join(s.Dir("s2"), "../dfs-keys")
			s.do("rm %s", s.words["DIRECTORY"])
		}), run("install -d")},
	}, {
		name: "an encrypted directory loses its key",
		bring: func(s *scene) {
			s.blockKeyCopies("s2")
			s.must(unix.Removexattr(s.Dir("s2"), "user.dfs.key"))
		},
		finds: []finding{{health.KeyLost, health.AtRisk, "DO NOT REBOOT"}},
		remedy: []step{look("dfs admin encryption status", "LOST"), byHand(func(s *scene) {
			s.do("rm %s/../dfs-keys", s.Dir("s2"))
			s.copyIntoEncrypted("s2")
		})},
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

// blockKeyCopies puts a file in the place of the directory that has the copy of a server's key.
func (s *scene) blockKeyCopies(id string) {
	s.Pause(id)
	defer s.Continue(id)
	s.do("rm -r %[1]s/../dfs-keys && touch %[1]s/../dfs-keys", s.Dir(id))
}
