//go:build linux

package encryption

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
)

func TestExistingClusterBecomesEncryptedAndStaysSo(t *testing.T) {
	s := newSite(t, faults.Options{Servers: []faults.Server{server(1), server(1)}})
	s.store()
	s3 := gateways.NewS3(s.S3URL("s1"), "writer", s.Key("writer", "admin")).Over(s.GatewayClient())
	s.must(s3.Do(t.Context(), http.MethodPut, "/bucket", nil).OK())
	putEncrypted := func() gateways.Answer {
		return s3.Do(t.Context(), http.MethodPut, "/bucket/key", []byte("text"), "X-Amz-Server-Side-Encryption", "AES256")
	}
	for _, id := range s.Servers() {
		s.awaitDirectories("all are reported", func(d health.Directory) bool { return d.Encryption.Method != "" })
		s.refuses(s.Dirs(id)[0]+" of "+id+" is plain", s.Command("admin", "encryption", "require"))
		if response := putEncrypted(); response.Status != http.StatusNotImplemented {
			t.Errorf("SSE-S3 with plain directories: %s", response)
		}
		s.Stop(id)
		s.migrate(append(s.Dirs(id), s.Dir(id)))
		empty := s.Dirs(id)[0] + ".empty"
		lostKey, _ := s.newKey(id + ".key")
		s.dfs("encryption", "init", empty, "--master-key", lostKey)
		s.refuses("remove it with rmdir", s.local("encryption", "init", empty, "--master-key", s.MasterKey()))
		s.Remount(id, nil)
		s.start(id)
	}
	s.awaitDirectories("all are encrypted", isFscrypt)
	s.dfs("admin", "encryption", "require")
	if response := putEncrypted(); response.OK() != nil || response.Header.Get("X-Amz-Server-Side-Encryption") != "AES256" {
		t.Errorf("SSE-S3 after require: %s", response)
	}
	if response := s3.Do(t.Context(), http.MethodHead, "/bucket/key", nil, "X-Amz-Server-Side-Encryption", "AES256"); response.Status != http.StatusBadRequest {
		t.Errorf("a read that asks for encryption: %s", response)
	}
	s.expectStored()

	t.Log("no plain node joins")
	token, err := s.Command("admin", "token", "-q").Output()
	s.must(err)
	id := s.NewServer(server(0))
	s.must(os.WriteFile(s.Path("token"), token, 0o600))
	s.StartServer(id, "--join-file", s.Path("token"))
	s.WaitEnded(id)
	if left, _ := os.ReadDir(s.Dir(id)); len(left) > 0 || !strings.Contains(s.Log(id), "requires encryption") {
		t.Errorf("a plain server has left %v, and says:\n%s", left, s.Log(id))
	}
	s.refusesSeparateDaemons(s.Address(id))
	s.Retire(id)

	t.Log("no server takes a plain directory, also while its cluster is down")
	s.WaitUntil("s2 has recorded the requirement", func() bool { return strings.Contains(s.ServerFile("s2", "server.json"), "requires_encryption") })
	s.Stop("s1", "s2")
	dir, plain := s.Dir("s2"), filepath.Join(filepath.Dir(s.Dir("s2")), "plain")
	s.refuses("requires encryption", s.local("server", "--dir", dir, "--data-dir", plain))
	s.shell("cp -a %s %s", dir, plain)
	s.refuses("requires encryption", s.local("server", "--dir", plain, "--master-key", s.MasterKey()))
}

// refusesSeparateDaemons starts a plain DataNode and a plain NameNode at an address.
func (s *site) refusesSeparateDaemons(address string) {
	leader := strings.Replace(s.URL("s1"), "http:", "https:", 1)
	start := func(args ...string) (log string) {
		file, err := os.Create(s.Path(args[0] + ".log"))
		s.must(err)
		defer file.Close()
		cmd := s.local(append(args, "-id", "plain-"+args[0], "-secret-file", s.Path("secret"))...)
		cmd.Stderr = file
		s.must(cmd.Start())
		s.t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() }) // it ends by that signal
		return file.Name()
	}
	log := start("datanode", "-addr", address+":19000", "-namenode", leader, "-data-dir", s.Path("data"))
	start("namenode", "-addr", address+":18000", "-raft-addr", address+":17000", "-join", leader, "-meta-dir", s.Path("meta"))
	s.WaitUntil("the DataNode is refused", func() bool {
		text, _ := os.ReadFile(log)
		return strings.Contains(string(text), "requires encryption")
	})
	s.WaitUntil("the NameNode is refused", func() bool {
		output, _ := s.Command("admin", "join", "plain-namenode", address+":17000", "https://"+address+":18000").CombinedOutput()
		return strings.Contains(string(output), "its meta-dir is not encrypted")
	})
}

// migrate runs the block of the manual: first with a disk that is missing, and then twice.
func (s *site) migrate(dirs []string) {
	page, err := os.ReadFile("../../docs/encryption.md")
	s.must(err)
	documented := regexp.MustCompile(`(?s)\n\(\n  set -e\n.*?\n\)\n`).FindString(string(page))
	all := strings.Join(dirs, " ")
	block := func(dirs string) *exec.Cmd {
		return exec.Command("sh", "-c", strings.NewReplacer("/var/lib/dfs /disk1/dfs", dirs, "systemctl", ":", "/etc/default/dfs", "/dev/null",
			"/etc/dfs/master.key", s.MasterKey(), "dfs encryption", s.Command().Path+" encryption").Replace(documented))
	}
	s.refuses("unmounted", block(all+" "+s.Path("unmounted")))
	s.shell("for dir in %s; do test -d $dir; test ! -e $dir.plain; done", all)
	s.run(block(all))
	s.run(block(all))
	s.shell("for dir in %s; do diff -r --no-dereference $dir $dir.plain; rm -r $dir.plain; done", all)
}
