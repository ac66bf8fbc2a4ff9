package cli_test

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/cmd/internal/cli"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/backup"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// spoiling answers as the NameNode at a URL does, with the last byte of what it
// sends changed, or left out.
func spoiling(t *testing.T, url string, spoil func([]byte) []byte) string {
	t.Helper()
	forward := &http.Client{Transport: port.Transport(t)}
	server := port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response, err := forward.Get(url + r.URL.RequestURI())
		if err != nil {
			t.Error(err)
			return
		}
		defer response.Body.Close()
		data, err := io.ReadAll(response.Body)
		if err != nil {
			t.Error(err)
		}
		maps.Copy(w.Header(), response.Header)
		_, _ = w.Write(spoil(data))
	}))
	return server.URL
}

// TestBackup: what is written is whole, or nothing is, and what was there stays.
func TestBackup(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := newCluster(t, 1, 1)
		s.ok("mkdir", "/a")
		file := filepath.Join(t.TempDir(), "x.dfsbackup")
		if out := s.ok("admin", "backup", file); !strings.HasPrefix(out, file+": index ") {
			t.Fatal(out)
		}
		header := verified(t, file)
		var row struct {
			ClusterID dfs.ClusterID `json:"cluster_id"`
			Index     uint64        `json:"index"`
			Bytes     int64         `json:"bytes"`
		}
		decode(t, s.run("--json", "admin", "backup", file), &row)
		info, err := os.Stat(file)
		if err != nil || row.ClusterID != header.ClusterID || row.Index < header.Index || row.Bytes != info.Size() {
			t.Fatalf("%+v after %+v, %v", row, header, err)
		}
		piped := s.run("admin", "backup", "-")
		if _, err := backup.Verify(strings.NewReader(piped.out)); err != nil || piped.code != 0 || !strings.HasPrefix(piped.errors, "dfs: index ") {
			t.Fatalf("%v, %d, %s", err, piped.code, piped.errors)
		}
		for format, flag := range map[uint64]string{1: "--compress=false", 2: "--compress"} {
			got, err := backup.Verify(strings.NewReader(s.run("admin", "backup", flag, "-").out))
			if err != nil || got.Format != format {
				t.Errorf("with %s: %+v, %v", flag, got, err)
			}
		}
		s.ok("admin", "backup", "--from", s.names, file)
		other := port.Serve(t, http.NotFoundHandler())
		if got := s.run("admin", "backup", "--from", other.URL, file); got.code != 1 || !strings.Contains(got.errors, "is not a NameNode") || !strings.Contains(got.errors, "check --from") {
			t.Errorf("from what is no NameNode: %d, %s", got.code, got.errors)
		}
		link, pipe := filepath.Join(t.TempDir(), "link"), filepath.Join(t.TempDir(), "pipe")
		if err := errors.Join(os.Symlink(file, link), syscall.Mkfifo(pipe, 0o600)); err != nil {
			t.Fatal(err)
		}
		s.ok("admin", "backup", link)
		if to, err := os.Readlink(link); err != nil || to != file {
			t.Errorf("the link was replaced: %q, %v", to, err)
		}
		s.misused("is not a regular file", "admin", "backup", pipe)
		if info, err := os.Stat(pipe); err != nil || info.Mode().IsRegular() {
			t.Errorf("what is no file was replaced: %v, %v", info, err)
		}
		before, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for what, spoil := range map[string]func([]byte) []byte{
			"cut off":        func(data []byte) []byte { return data[:len(data)-1] },
			"cut in half":    func(data []byte) []byte { return data[:len(data)/2] },
			"damaged":        func(data []byte) []byte { data[len(data)/2] ^= 1; return data },
			"nothing at all": func([]byte) []byte { return nil },
		} {
			url := spoiling(t, s.names, spoil)
			for _, target := range []string{file, filepath.Join(t.TempDir(), "new")} {
				got := s.run("admin", "backup", "--from", url, target)
				if got.code != 1 || got.out != "" || !strings.Contains(got.errors, "not whole, or damaged") {
					t.Errorf("%s: %+v", what, got)
				}
				if left, err := os.ReadDir(filepath.Dir(target)); err != nil || target != file && len(left) > 0 || target == file && len(left) > 1 {
					t.Errorf("%s: %v is left, %v", what, left, err)
				}
			}
			if got := s.run("admin", "backup", "--from", url, "-"); got.code != 1 {
				t.Errorf("%s, to a pipe: %d, %s", what, got.code, got.errors)
			}
		}
		if after, err := os.ReadFile(file); err != nil || !bytes.Equal(after, before) {
			t.Fatalf("the file that was there was changed, or %v", err)
		}
		s.fails("there is no directory", "admin", "backup", filepath.Join(t.TempDir(), "missing", "x"))
	})
}

func verified(t *testing.T, file string) backup.Header {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	header, err := backup.Verify(f)
	if err != nil {
		t.Fatal(err)
	}
	return header
}

// TestRestoreSaysWhatIsNext, in both programs.
func TestRestoreSaysWhatIsNext(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := newCluster(t, 3, 0)
		s.ok("mkdir", "/a")
		file := filepath.Join(t.TempDir(), "x.dfsbackup")
		s.ok("admin", "backup", file)
		dir := filepath.Join(t.TempDir(), "meta")
		args := []string{"restore", "-id", "nn1", "-meta-dir", dir, file}
		if got := run(t, cli.NameNodeMain, "", args...); got.code != 1 || !strings.Contains(got.errors, "responds at") {
			t.Fatalf("while it runs: %+v", got)
		}
		succeed(t, s.cluster.Close())
		got := run(t, cli.Main, "", append([]string{"namenode"}, args...)...)
		for _, says := range []string{dir + " holds cluster ", "is the only member", "dfs fsck", "dfs admin kept", "nn2, nn3 are removed permanently", "dfs admin join nn2 127.0.0.1:"} {
			if got.code != 0 || got.errors != "" || !strings.Contains(got.out, says) {
				t.Fatalf("%q is not in %+v", says, got)
			}
		}
		got = run(t, cli.NameNodeMain, "", "recover", "-id", "nn1", "-meta-dir", dir)
		if got.code != 0 || !strings.Contains(got.out, "continues alone") || !strings.Contains(got.out, "raft.before-") {
			t.Fatalf("%+v", got)
		}
	})
}

// TestRenewalOfAServer: the directory says who it is, and what is printed fits a server.
func TestRenewalOfAServer(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := newCluster(t, 3, 0)
		s.ok("mkdir", "/a")
		backups, dir := t.TempDir(), t.TempDir()
		older, newer := filepath.Join(backups, "dfs-b.dfsbackup"), filepath.Join(backups, "dfs-a.dfsbackup")
		s.ok("admin", "backup", older)
		s.ok("mkdir", "/b")
		s.ok("admin", "backup", newer)
		succeed(t, s.cluster.Close())
		expect := func(code int, says string, args ...string) {
			t.Helper()
			got := run(t, cli.NameNodeMain, "", args...)
			if got.code != code || !strings.Contains(got.out+got.errors, says) || strings.Contains(got.out, "-join") {
				t.Fatalf("%q: %+v; want exit %d and %q", args, got, code, says)
			}
		}
		belongTo := func(cluster string) {
			record := `{"format": 1, "namenode_id": "nn2", "datanode_id": "dn2", "cluster_id": "` + cluster + `"}`
			writeFile(t, filepath.Join(dir, "server.json"), record)
		}
		expect(2, "give the server's name with -id", "restore", "-dir", dir, backups)
		expect(0, "start this server once with --peers", "restore", "-dir", t.TempDir(), "-id", "nn1", backups)
		belongTo(strings.Repeat("0", 32))
		expect(1, "the backup is of cluster", "restore", "-dir", dir, backups)
		belongTo("")
		expect(2, "belongs to the server nn2", "restore", "-dir", dir, "-id", "nn1", backups)
		expect(2, "give only one", "restore", "-dir", dir, "-meta-dir", dir, backups)
		expect(0, "Reading "+newer, "restore", "-dir", dir, backups)
		expect(1, "move it away", "restore", "-dir", dir, backups)
		expect(0, "nn2 continues alone", "recover", "-dir", dir)
		expect(0, "systemctl start dfs", "recover", "-id", "nn2", "-meta-dir", filepath.Join(dir, "meta"))
		succeed(t, os.Truncate(newer, 2048))
		for _, says := range []string{"dfs-a.dfsbackup is damaged", "Reading " + older, "Restart every mount"} {
			expect(0, says, "restore", "-dir", t.TempDir(), "-id", "nn1", backups)
		}
	})
}

func TestRenewalHelp(t *testing.T) {
	for _, subcommand := range []string{"restore", "recover"} {
		for _, help := range []string{"-help", "--help", "-h"} {
			got := run(t, cli.NameNodeMain, "", subcommand, help)
			if got.code != 0 || got.errors != "" || !strings.Contains(got.out, "dfs namenode "+subcommand+" -id ID -meta-dir DIR") {
				t.Errorf("%s %s: %+v", subcommand, help, got)
			}
		}
	}
}
