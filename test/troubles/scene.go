//go:build linux

package troubles

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// scene is a cluster that troubles befall.
type scene struct {
	*faults.Bed
	t      *testing.T
	client *client.Client
	admin  *admin.Client
	shown  func() (health.State, []health.Finding) // by the page; nil without one
	well   samples                                 // before the first trouble
	last   health.Status

	words    map[string]string // for the placeholders of commands and of the table
	newcomer faults.Server     // that joins next
	undo     []func()          // of the present trouble
}

func (s *scene) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// do runs a command line that must succeed.
func (s *scene) do(format string, args ...any) {
	s.t.Helper()
	line := fmt.Sprintf(format, args...)
	if output, err := s.shell(line); err != nil {
		s.t.Fatalf("%s: %v: %s", line, err, output)
	}
}

// later notes how the present trouble is undone; removeCause does that.
func (s *scene) later(undo ...func()) { s.undo = append(s.undo, undo...) }

var removeCause = byHand(func(s *scene) {
	for _, undo := range s.undo {
		undo()
	}
	s.undo = nil
})

func (s *scene) lead(id string) {
	s.t.Helper()
	s.WaitUntil(id+" leads", func() bool { return s.Leader() == id || s.admin.Transfer(s.t.Context(), id) == nil && s.Leader() == id })
}

// stop is that of systemd: in good order, also of a server that does not run.
func (s *scene) stop(id string) {
	s.t.Helper()
	if s.Running(id) {
		s.Signal(id, unix.SIGTERM)
		s.WaitEnded(id) // with a failed disk it exits with an error
	}
}

func (s *scene) restart(id string, flags ...string) {
	s.t.Helper()
	s.stop(id)
	s.StartServer(id, flags...)
}

// configure writes the config.yaml of a server, for its next start.
func (s *scene) configure(id, format string, args ...any) {
	s.t.Helper()
	s.must(os.WriteFile(filepath.Join(s.Dir(id), "config.yaml"), fmt.Appendf(nil, format+"\n", args...), 0o600))
}

// reconfigure is configure, with a restart.
func (s *scene) reconfigure(id, format string, args ...any) {
	s.t.Helper()
	s.configure(id, format, args...)
	s.restart(id)
	s.WaitReady()
}

func (s *scene) setClock(id, offset string) {
	s.SetEnv(id, "DFS_TEST_CLOCK_OFFSET="+offset)
	s.Restart(id)
}

func (s *scene) store(path string, size int64, replication int) {
	s.t.Helper()
	_, err := s.client.Upload(s.t.Context(), path, io.LimitReader(rand.Reader, size), client.UploadOptions{Size: size, Replication: &replication})
	s.must(err)
}

// keepWriting uploads a small file again and again, whether that works or not.
func (s *scene) keepWriting() {
	ctx, cancel := context.WithCancel(s.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for ctx.Err() == nil {
			_, _ = s.client.Upload(ctx, "/again", strings.NewReader("small"), client.UploadOptions{Size: 5, Overwrite: true})
			time.Sleep(statusPause)
		}
	})
	s.t.Cleanup(writer.Wait)
	s.later(cancel, writer.Wait)
}

// addLinks adds entries of 4 KB each to the Raft log and to the namespace, until they are so many or refused.
func (s *scene) addLinks(dir string, count int) (err error) {
	for i := 0; i < count && err == nil; i++ {
		err = s.client.Symlink(s.t.Context(), strings.Repeat("x", 4000), fmt.Sprintf("%s/%s", dir, rand.Text()), client.SymlinkOptions{})
	}
	return err
}

func (s *scene) chunksOf(path string) []client.Chunk {
	s.t.Helper()
	layout, err := s.client.Layout(s.t.Context(), path)
	s.must(err)
	return layout.Chunks
}

// damage flips a bit of a replica of a file, has it verified, and returns where.
func (s *scene) damage(path string) (server string) {
	s.t.Helper()
	chunk := s.chunksOf(path)[0]
	server = chunk.Locations[0].ID
	paths, err := filepath.Glob(filepath.Join(s.Dirs(server)[0], "chunks", "*", fmt.Sprint(chunk.ID, "*")))
	if err != nil || len(paths) != 1 {
		s.t.Fatalf("the files of chunk %v on %s: %v, %v", chunk.ID, server, paths, err)
	}
	content, err := os.ReadFile(paths[0])
	s.must(err)
	content[0] ^= 1
	s.must(os.WriteFile(paths[0], content, 0o600))
	s.do("dfs admin scrub %s", server)
	return server
}

// lastDisk returns the mount point of a server's last data directory, which is MOUNTPOINT from now on.
func (s *scene) lastDisk(id string) string {
	dirs := s.Dirs(id)
	s.words["MOUNTPOINT"] = filepath.Dir(dirs[len(dirs)-1])
	return s.words["MOUNTPOINT"]
}

// systemDisk is lastDisk for the disk of a server's --dir.
func (s *scene) systemDisk(id string) string {
	s.words["MOUNTPOINT"] = filepath.Dir(s.Dir(id))
	return s.words["MOUNTPOINT"]
}

// fillUp has another program take all but so many bytes of a disk.
func (s *scene) fillUp(mountPoint string, leave int64) {
	s.t.Helper()
	var space unix.Statfs_t
	s.must(unix.Statfs(mountPoint, &space))
	file := filepath.Join(mountPoint, "filler")
	s.do("fallocate -l %d %s", int64(space.Bavail)*space.Bsize-leave, file)
	s.later(func() { s.must(os.Remove(file)) })
}

// freeze makes writes to a disk hang.
func (s *scene) freeze(mountPoint string) {
	s.t.Helper()
	s.do("fsfreeze --freeze %s", mountPoint)
	thaw := sync.OnceFunc(func() {
		if output, err := exec.Command("fsfreeze", "--unfreeze", mountPoint).CombinedOutput(); err != nil {
			s.t.Errorf("thaw %s: %v: %s", mountPoint, err, output)
		}
	})
	s.t.Cleanup(thaw)
	s.later(thaw)
}

// writeCertificate replaces the file that has the operator's certificate and its key, and returns its name.
func (s *scene) writeCertificate(life time.Duration) string {
	s.t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	s.must(err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"s3.example.com"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(life)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	s.must(err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	s.must(err)
	content := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	file := s.Path("operator.pem")
	s.must(os.WriteFile(file+".new", content, 0o600))
	s.must(os.Rename(file+".new", file))
	return file
}
