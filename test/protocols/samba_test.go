//go:build linux

package protocols

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const sambaUser = "nobody%secret"

// samba serves a directory with the example configuration, on a port of 127.0.0.1 and with state of its own.
type samba struct {
	t          *testing.T
	port, home string
}

func (s *site) samba(t *testing.T, dir string) samba {
	need(t, "smbd", "smbclient", "pdbedit")
	example := readFile(t, "../../packaging/samba/smb.conf")
	server := samba{t, freePort(t), t.TempDir()}
	private := "[global]\ninterfaces = 127.0.0.1\nbind interfaces only = yes\ndisable netbios = yes\nsmb ports = " + server.port + "\n"
	for _, name := range []string{"private dir", "lock directory", "state directory", "cache directory", "pid directory", "ncalrpc dir"} {
		private += fmt.Sprintf("%s = %s/state\n", name, server.home)
	}
	private += "log file = " + server.home + "/log\n"
	text := strings.NewReplacer("[global]\n", private, "/mnt/team", dir, "@team", "nobody").Replace(example)
	check(t, os.Mkdir(server.home+"/state", 0o755))
	check(t, os.WriteFile(server.config(), []byte(text), 0o644))
	check(t, os.Chmod(filepath.Dir(dir), 0o755))
	run(t, server.home, nil, "bash", "-c", `printf 'secret\nsecret\n' | pdbedit -s smb.conf -a -t -u nobody`)

	daemon := exec.Command("smbd", "--foreground", "--no-process-group", "-s", server.config())
	daemon.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	_, err := daemon.StdinPipe() // it ends when that does
	check(t, err)
	check(t, daemon.Start())
	t.Cleanup(func() {
		_ = syscall.Kill(-daemon.Process.Pid, syscall.SIGKILL) // it may have ended
		_ = daemon.Wait()
	})
	s.WaitUntil("smbd listens", func() bool { return listens(server.port) })
	return server
}

func (s samba) config() string { return s.home + "/smb.conf" }

// try returns the output of some commands of smbclient, whose exit code tells only of the last.
func (s samba) try(commands string) (output string, ok bool) {
	cmd := exec.CommandContext(s.t.Context(), "smbclient", "//127.0.0.1/team", "-s", s.config(), "-p", s.port, "-U", sambaUser, "-c", commands)
	cmd.Dir = s.home
	printed, err := cmd.CombinedOutput()
	return string(printed), err == nil && !bytes.Contains(printed, []byte("NT_STATUS_"))
}

func (s samba) do(commands string) string {
	s.t.Helper()
	output, ok := s.try(commands)
	if !ok {
		s.t.Fatalf("%s:\n%s", commands, output)
	}
	return output
}

func (s samba) put(name string, content []byte) {
	s.t.Helper()
	check(s.t, os.WriteFile(s.home+"/upload", content, 0o644))
	s.do("put upload " + name)
}

func (s samba) has(name string, want []byte) {
	s.t.Helper()
	s.do("get " + name + " download")
	if got, err := os.ReadFile(s.home + "/download"); err != nil || !bytes.Equal(got, want) {
		s.t.Errorf("%s has %d bytes %.20q, want %d bytes %.20q: %v", name, len(got), got, len(want), want, err)
	}
}

// TestSamba follows docs/connect/samba.md.
func TestSamba(t *testing.T) {
	need(t, "/dev/fuse", "smbd")
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 3})
	c, ctx := site.Client(), t.Context()
	check(t, c.Mkdir(ctx, "/team"))
	m := site.mount("--exclusive", "--allow-other", "--root", "/team")
	check(t, os.Chmod(m.dir, 0o777))
	share := site.samba(t, m.dir)
	stored := func(path string, want []byte) {
		t.Helper()
		var got bytes.Buffer
		if _, err := c.Download(ctx, path, &got, client.DownloadOptions{}); err != nil || !bytes.Equal(got.Bytes(), want) {
			t.Errorf("the cluster has %d bytes in %s, want %d: %v", got.Len(), path, len(want), err)
		}
	}

	first, fork := noise(5<<20), noise(200<<10)
	share.do("mkdir Reports")
	share.put("reports/draft", first)
	share.do("rename REPORTS/Draft Reports/final")
	stored("/team/Reports/final", first)
	share.has("reports/FINAL", first)

	share.put("Reports/final:Zone.Identifier", []byte("[ZoneTransfer]"))
	share.put("Reports/final:AFP_Resource", fork)
	share.has("Reports/final:Zone.Identifier", []byte("[ZoneTransfer]"))
	share.has("Reports/final:AFP_Resource", fork)
	if output, ok := share.try("put upload Reports/final:large"); ok {
		t.Errorf("a named stream over 64 KiB is not refused: %s", output)
	}

	const version = "@GMT-2030.01.02-03.04.05"
	check(t, c.TakeSnapshot(ctx, "/team", "auto-20300102T030405Z"))
	_, err := c.Upload(ctx, "/team/Reports/final", strings.NewReader("second"), client.UploadOptions{Overwrite: true})
	check(t, err)
	site.WaitUntil("the share shows the change of another client", func() bool {
		output, _ := share.try("ls Reports/final")
		return strings.Contains(output, " 6 ")
	})
	share.has("Reports/final", []byte("second"))
	share.has(version+"/Reports/final", first)
	if output, _ := share.try("allinfo Reports/final"); !strings.Contains(output, version) {
		t.Errorf("the previous version is not listed:\n%s", output)
	}

	// What was closed outlasts the mount, and nothing is accepted without one.
	share.put("last", []byte("closed"))
	m.kill()
	check(t, os.Chmod(m.dir, 0))
	if output, ok := share.try("put upload stray"); ok {
		t.Errorf("the bare mount point is served: %s", output)
	}
	stored("/team/last", []byte("closed"))
	held, err := c.Locks(ctx, "/team")
	check(t, err)
	check(t, c.Release(ctx, held[0].Token))
	m.start()
	share.has("last", []byte("closed"))
	share.do("deltree Reports")
	if _, err := c.Stat(ctx, "/team/Reports"); client.CodeOf(err) != client.ErrNotFound {
		t.Errorf("the directory that was deleted: %v", err)
	}
}
