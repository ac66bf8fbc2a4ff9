//go:build linux

package encryption

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// killedAt runs dfs, and kills it when it makes a system call on a directory for the nth time.
// It tells whether that has happened.
func (s *site) killedAt(call string, nth int, dir string, args ...string) bool {
	s.t.Helper()
	cmd := s.local(args...)
	strace, err := exec.LookPath("strace")
	s.must(err)
	cmd.Path = strace
	cmd.Args = append([]string{strace, "-f", "-o", os.DevNull, "-P", dir, "-e", "trace=" + call, "-e", fmt.Sprintf("inject=%s:signal=KILL:when=%d", call, nth)}, cmd.Args...)
	output, err := cmd.CombinedOutput()
	if err != nil && cmd.ProcessState.Exited() {
		s.t.Fatalf("%s: %v\n%s", cmd, err, output)
	}
	return err != nil
}

func TestInitSurvivesAKillAtEachStep(t *testing.T) {
	s := newSite(t, faults.Options{}, "strace")
	id := s.NewServer(faults.Server{SystemDisk: disk})
	var dirs []string
	for _, call := range []string{"ioctl", "fsetxattr", "fsync"} {
		for nth, killed := 1, true; killed; nth++ {
			for _, powerCut := range []bool{false, true} {
				dir := fmt.Sprintf("%s-%s-%d-%t", s.Dir(id), call, nth, powerCut)
				s.shell("mkdir %[1]s && sync -f %[1]s", dir)
				args := []string{"encryption", "init", dir, "--master-key", s.MasterKey()}
				if killed = s.killedAt(call, nth, dir, args...); !killed && nth == 1 {
					t.Fatalf("init makes no %s", call)
				}
				if powerCut {
					s.PowerCut(id)
				}
				if killed {
					s.dfs(args...)
				} else { // it has succeeded, so it must be durable
					s.dfs("encryption", "unlock", dir, "--master-key", s.MasterKey())
				}
				s.shell("echo text > %[1]s/file && sync -f %[1]s", dir)
				dirs = append(dirs, dir)
			}
		}
	}
	s.Remount(id, nil)
	for _, dir := range dirs {
		if _, err := os.Stat(dir + "/file"); err == nil {
			t.Errorf("%s is plain", dir)
		}
	}
	s.dfs(append([]string{"encryption", "unlock", "--master-key", s.MasterKey()}, dirs...)...)
	for _, dir := range dirs {
		if text, err := os.ReadFile(dir + "/file"); string(text) != "text\n" {
			t.Errorf("%s has %q: %v", dir, text, err)
		}
	}
}

func TestRotation(t *testing.T) {
	s := newSite(t, faults.Options{}, "strace")
	id := s.found(server(1))
	s.store()
	file, keys := s.MasterKey(), 0
	prepend := func() (alone, fingerprint string) {
		keys++
		alone, fingerprint = s.newKey(fmt.Sprint(keys, ".key"))
		s.shell("cat %[1]s %[2]s > %[1]s.both && cat %[1]s.both > %[2]s", alone, file)
		return alone, fingerprint
	}
	// finish deletes the old key, and proves that the new one is enough after a power cut.
	finish := func(alone, fingerprint string) {
		t.Helper()
		s.awaitDirectories("all have the new key", func(d health.Directory) bool { return d.Encryption.Key == fingerprint })
		s.PowerCut(id)
		s.shell("cat %s > %s", alone, file)
		s.dfs("encryption", "unlock", s.Dir(id), s.Dirs(id)[0], "--master-key", file)
	}

	stranger, _ := s.newKey("stranger.key")
	s.shell("cp -p %[1]s %[1]s.good", file)
	for source, says := range map[string]string{"/dev/null": "not an age key", stranger: "lacks the master key"} {
		s.shell("cat %s > %s", source, file)
		s.Signal(id, syscall.SIGHUP)
		s.WaitUntil("the key file is refused", func() bool { return strings.Contains(s.Log(id), says) })
	}
	s.shell("cat %[1]s.good > %[1]s", file)
	alone, fingerprint := prepend()
	s.Signal(id, syscall.SIGHUP)
	finish(alone, fingerprint)

	for _, dir := range []string{s.Dir(id), s.Dirs(id)[0]} {
		for _, call := range []string{"fsetxattr", "fsync"} {
			alone, fingerprint := prepend()
			if !s.killedAt(call, 1, dir, "server", "--dir", s.Dir(id), "--master-key", file) {
				t.Fatalf("the rotation makes no %s in %s", call, dir)
			}
			s.PowerCut(id)
			s.StartServer(id, "--master-key", file)
			finish(alone, fingerprint)
		}
	}
	s.start(id)
	s.expectStored()
}

// TestKeyServer runs the line of the manual that fetches the key.
func TestKeyServer(t *testing.T) {
	s := newSite(t, faults.Options{}, "clevis", "socat", "/usr/libexec/tangd")
	id := s.found(server(1))
	s.store()
	s.Stop(id)
	s.shell("mkdir %[1]s && /usr/libexec/tangd-keygen %[1]s", s.Path("tang"))
	background := func(name string, args ...string) (cmd *exec.Cmd, stop func()) {
		cmd = exec.Command(name, args...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
		s.must(cmd.Start())
		stop = func() {
			if cmd.ProcessState == nil {
				_, _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL), cmd.Wait() // it ends by that signal
			}
		}
		t.Cleanup(stop)
		return cmd, stop
	}
	startTang := func() (stop func()) {
		_, stop = background("socat", "TCP-LISTEN:17500,reuseaddr,fork,bind="+s.Address(id), "EXEC:/usr/libexec/tangd "+s.Path("tang"))
		return stop
	}
	stopTang := startTang()
	const direct = "umask 077; export no_proxy='*'; "
	s.WaitUntil("the key is bound to tang", func() bool {
		line := fmt.Sprintf(`clevis encrypt tang '{"url":"http://%s:17500"}' -y < %s > %s`, s.Address(id), s.MasterKey(), s.Path("master.jwe"))
		return exec.Command("sh", "-c", direct+line).Run() == nil
	})
	stopTang()
	s.Remount(id, nil)

	page, err := os.ReadFile("../../docs/encryption.md")
	s.must(err)
	documented := regexp.MustCompile(`ExecStartPre=sh -c '(.*clevis.*)'`).FindSubmatch(page)
	if documented == nil {
		t.Fatal("the manual has no ExecStartPre with clevis")
	}
	fetched, log := s.Path("fetched.key"), s.Path("clevis.log")
	line := strings.NewReplacer("/etc/dfs/master.jwe", s.Path("master.jwe"), "/run/dfs/master.key", fetched).Replace(string(documented[1]))
	fetch, _ := background("sh", "-c", direct+"exec 2>"+log+"; "+line)
	s.WaitUntil("it has tried twice", func() bool {
		text, _ := os.ReadFile(log)
		return strings.Count(string(text), "Error communicating") >= 2
	})
	s.refuses("not an age key", s.local("server", "--dir", s.Dir(id), "--master-key", fetched))
	startTang()
	s.WaitUntil("the key is fetched", func() bool {
		info, err := os.Stat(fetched)
		return err == nil && info.Size() > 0
	})
	s.must(fetch.Wait())
	s.StartServer(id, "--master-key", fetched)
	s.WaitReady()
	s.expectStored()
}

func TestBackupsThatALinkLeadsOutOfTheDirectoryAreEncrypted(t *testing.T) {
	s := newSite(t, faults.Options{})
	id := s.found(server(1, "DFS_NAMENODE_BACKUP_INTERVAL=1s"))
	own, outside := filepath.Join(s.Dir(id), "backups"), s.Path("outside")
	s.store()
	s.awaitFile(own + "/*.dfsbackup")
	s.Stop(id)
	s.shell("rm -r %[1]s && mkdir %[2]s && chown --reference %[3]s %[2]s && ln -s %[2]s %[1]s", own, outside, s.Dir(id))
	s.start(id)
	s.awaitFile(outside + "/*.dfsbackup.age")
	s.Stop(id)
	s.shell("! grep -rq -e precious -e files.json %s", outside) // compression alone would hide the first
}

// The directory is still unlocked, as LUKS would be, so the server starts without a master key.
func TestScheduledBackupsAreNotWrittenInPlain(t *testing.T) {
	s := newSite(t, faults.Options{})
	shelf := s.Path("backups")
	id := s.found(server(0, "DFS_NAMENODE_BACKUP_DIR="+shelf, "DFS_NAMENODE_BACKUP_INTERVAL=1s"))
	s.Stop(id)
	s.StartServer(id)
	s.WaitReady()
	s.store()
	s.WaitUntil("a backup is refused", func() bool { return strings.Contains(s.Log(id), "choose an encrypted backup-dir") })
	s.shell("! ls %s/*.dfsbackup", shelf)
}

func TestBackupOpensWithAgeAndRestoresOnAnEmptyMachine(t *testing.T) {
	s := newSite(t, faults.Options{}, "age", "zstd")
	shelf := s.Path("backups")
	id := s.found(server(1, "DFS_NAMENODE_BACKUP_DIR="+shelf, "DFS_NAMENODE_BACKUP_INTERVAL=1s"))
	s.store()
	s.refuses("--unencrypted", s.Command("admin", "backup", s.Path("by-hand.dfsbackup")))
	s.refuses("--unencrypted", s.Command("admin", "backup", "-"))
	s.dfs("admin", "backup", s.Path("by-hand.dfsbackup"), "--unencrypted")
	s.dfs("admin", "backup", filepath.Join(s.Dir(id), "inside.dfsbackup")) // that directory is encrypted
	s.dfs("admin", "backup", s.Path("by-hand.dfsbackup.age"), "--master-key", s.MasterKey())
	s.shell("! grep -q precious %[1]s && age -d -i %[2]s %[1]s | grep -qa precious", s.Path("by-hand.dfsbackup.age"), s.MasterKey())
	const committed = `"name":"precious","type":"file"` // an open upload has the name too
	search := fmt.Sprintf("for f in %s/*.dfsbackup.age; do age -d -i %s $f | tar xOf - files.json.zst | zstd -dq; done | grep -q '%s'", shelf, s.MasterKey(), committed)
	s.WaitUntil("age finds the file in a backup", func() bool {
		return exec.Command("sh", "-c", search).Run() == nil
	})
	s.Stop(id)
	s.shell("! grep -rq -e precious -e files.json %s", shelf)

	s.shell("cp -p %[1]s/secret %[2]s && rm -r %[1]s && mkdir %[1]s", s.Dir(id), s.Path("kept-secret"))
	restore := func(args ...string) *exec.Cmd {
		return s.local(append([]string{"namenode", "restore", "-id", id, "-dir", s.Dir(id)}, args...)...)
	}
	s.refuses("-master-key", restore(shelf))
	s.refuses("requires encryption", restore(s.Path("by-hand.dfsbackup")))
	s.run(restore("-master-key", s.MasterKey(), shelf))
	s.shell("cp -p %s %s", s.Path("kept-secret"), filepath.Join(s.Dir(id), "secret"))
	s.Remount(id, nil)
	s.start(id, "--peers", strings.TrimPrefix(s.URL(id), "http://"))
	s.expectStored()
	if !s.awaitDirectories("all are encrypted", isFscrypt).EncryptionRequired {
		t.Error("the restore has lost the requirement")
	}
}
