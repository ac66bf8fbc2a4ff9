//go:build linux

package mount_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/mount"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
)

// The tests serve the mounts that they use. So none may map a file, or start a program while one is
// open: both can stop all goroutines while a request waits. A new program also closes its copies of
// the descriptors of every running test, and each close commits what that test has written.

// bed is a cluster, with a test that uses it.
type bed struct {
	*gateways.Bed
	t     *testing.T
	eager bool // its mounts ask for a delegation at their first operation
}

func newBed(t *testing.T, nameNodes int) bed {
	t.Helper()
	t.Parallel()
	return newSerialBed(t, inproc.Config{NameNodes: nameNodes, DataNodes: 2})
}

// newSerialBed is for a test that starts programs. No other test runs beside it.
func newSerialBed(t *testing.T, config inproc.Config) bed {
	t.Helper()
	needFUSE(t)
	return bed{gateways.New(t, config), t, false}
}

// program prepares a program of a test with a serial bed.
func (b bed) program(name string, args ...string) *exec.Cmd {
	b.t.Setenv("LC_ALL", "C") // panics in a parallel test
	return exec.CommandContext(b.t.Context(), name, args...)
}

// needFUSE tries the system call itself, so that no fault of the package passes for a lack of rights.
func needFUSE(t *testing.T) {
	t.Helper()
	device, err := syscall.Open("/dev/fuse", syscall.O_RDWR, 0)
	if err == nil {
		defer syscall.Close(device)
		dir := t.TempDir()
		if err = syscall.Mount("probe", dir, "fuse", 0, fmt.Sprintf("fd=%d,rootmode=40000,user_id=0,group_id=0", device)); err == nil {
			err = syscall.Unmount(dir, syscall.MNT_DETACH)
		}
	}
	if err != nil {
		t.Skipf("these tests need /dev/fuse and the right to mount: %v", err)
	}
}

// run runs a test in a directory of the cluster that is its own.
func (b bed) run(name string, test func(b bed, root string)) {
	b.t.Run(name, func(t *testing.T) {
		must(t, b.Operator.Mkdir(t.Context(), name))
		test(bed{b.Bed, t, b.eager}, "/"+name)
	})
}

type setup struct {
	mount.Config
	client client.Config
}

// mount returns the local directory. The kernel believes what it is told for as long as any test lasts.
func (b bed) mount(root string, change ...func(*setup)) string {
	b.t.Helper()
	dir, _ := b.mountUntil(context.Background(), root, change...)
	return dir
}

// mountUntil also returns a channel that is closed when the mount has ended.
func (b bed) mountUntil(ctx context.Context, root string, change ...func(*setup)) (string, <-chan struct{}) {
	b.t.Helper()
	s := setup{
		mount.Config{Dir: b.t.TempDir(), Root: root, SpoolDir: b.t.TempDir(), AttrTimeout: time.Hour, CommitInterval: -1, Logger: b.Logger("mount")},
		client.Config{NameNodes: b.URLs(), Credential: b.Credential()},
	}
	if b.eager {
		s.Writeback = true
		s.SetAskAfter(1)
	}
	for _, f := range change {
		f(&s)
	}
	c := inproc.NewClient(b.t, s.client)
	ctx, end := context.WithCancel(ctx)
	ready, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		if err := mount.Serve(ctx, c, s.Config, func() { close(ready) }); err != nil {
			b.t.Error(err)
		}
	}()
	b.t.Cleanup(func() {
		end()
		<-ended
	})
	select {
	case <-ready:
	case <-ended:
		b.t.FailNow()
	}
	return s.Dir, ended
}

func uncached(s *setup) { s.AttrTimeout = 0 }

func must(t *testing.T, errs ...error) {
	if t.Helper(); errors.Join(errs...) != nil {
		t.Fatal(errors.Join(errs...))
	}
}

func (b bed) refused(what string, err error, want syscall.Errno) {
	if b.t.Helper(); !errors.Is(err, want) {
		b.t.Errorf("%s: got %v, want %v", what, err, want)
	}
}

func (b bed) open(name string, flags int) *os.File {
	b.t.Helper()
	f, err := os.OpenFile(name, flags, 0o644)
	must(b.t, err)
	b.t.Cleanup(func() { _ = f.Close() }) // a test that cares has closed it
	return f
}

func write(f *os.File, text string) error {
	_, err := f.WriteString(text)
	return err
}

func writeFile(name, text string) error { return os.WriteFile(name, []byte(text), 0o644) }

func appendFile(name, text string) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	return errors.Join(write(f, text), f.Close())
}

func random(size int) string {
	data := make([]byte, size)
	rand.Read(data)
	return string(data)
}

// put replaces a file without the mount.
func (b bed) put(path, text string) {
	b.t.Helper()
	_, err := b.Operator.Upload(b.t.Context(), path, strings.NewReader(text), client.UploadOptions{Overwrite: true})
	must(b.t, err)
}

func (b bed) same(what string, got []byte, err error, want string) {
	if b.t.Helper(); err != nil || string(got) != want {
		b.t.Errorf("%s has %d bytes %.20q, want %d bytes %.20q: %v", what, len(got), got, len(want), want, err)
	}
}

// stored looks at what the cluster has.
func (b bed) stored(path, want string) {
	b.t.Helper()
	var got bytes.Buffer
	_, err := b.Operator.Download(b.t.Context(), path, &got, client.DownloadOptions{})
	b.same(path, got.Bytes(), err, want)
}

// shows looks at what a new open gets.
func (b bed) shows(name, want string) {
	b.t.Helper()
	got, err := os.ReadFile(name)
	b.same(name, got, err, want)
}

// holds looks at what an open file has.
func (b bed) holds(f *os.File, want string) {
	b.t.Helper()
	info, err := f.Stat()
	must(b.t, err)
	got := make([]byte, info.Size())
	_, err = f.ReadAt(got, 0)
	b.same("the open "+f.Name(), got, err, want)
}

func (b bed) stat(name string) (st syscall.Stat_t) {
	b.t.Helper()
	must(b.t, syscall.Lstat(name, &st))
	return st
}
