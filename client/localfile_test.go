package client_test

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// writeText has a local file written.
func writeText(t *testing.T, local, text string) error {
	t.Helper()
	return client.WriteLocal(t.Context(), local, 0o666, func(w io.Writer) error {
		_, err := io.WriteString(w, text)
		return err
	})
}

// What takes the place of a file is as open, and belongs to whom it did.
func TestReplacedFileHandsOnWhatItHas(t *testing.T) {
	dir := t.TempDir()
	local := filepath.Join(dir, "old")
	succeeds(t, os.WriteFile(local, []byte("old"), 0o600))
	owner, group := uint32(os.Geteuid()), uint32(os.Getegid())
	if owner == 0 {
		owner, group = 12345, 23456
	}
	succeeds(t, os.Chown(local, int(owner), int(group)))
	succeeds(t, os.Chmod(local, 0o666|fs.ModeSetuid))
	labelled := unix.Setxattr(local, "user.label", []byte("mine"), 0) == nil
	succeeds(t, writeText(t, local, "new"))
	var now unix.Stat_t
	if err := unix.Stat(local, &now); err != nil || now.Uid != owner || now.Gid != group || now.Mode&0o7777 != 0o666 {
		t.Errorf("owner %d, group %d, mode %o, %v", now.Uid, now.Gid, now.Mode, err)
	}
	label := make([]byte, 10)
	if n, err := unix.Getxattr(local, "user.label", label); labelled && (err != nil || string(label[:n]) != "mine") {
		t.Errorf("label %q, %v", label, err)
	}
	if got, err := os.ReadFile(local); err != nil || string(got) != "new" {
		t.Errorf("%q, %v", got, err)
	}
	assertNoTemporaries(t, dir)
}

// A new file is as open as the umask lets, and not more than is wanted.
func TestPermissionsOfNewFiles(t *testing.T) {
	dir := t.TempDir()
	umask := syscall.Umask(0o027)
	defer syscall.Umask(umask)
	for permissions, want := range map[fs.FileMode]fs.FileMode{0o666: 0o640, 0o600: 0o600} {
		local := filepath.Join(dir, permissions.String())
		succeeds(t, client.WriteLocal(t.Context(), local, permissions, func(io.Writer) error { return nil }))
		if info, err := os.Stat(local); err != nil || info.Mode() != want {
			t.Errorf("%v, %v; want %v", info.Mode(), err, want)
		}
	}
}

// What cannot be written is said of the name that was given, in plain words.
func TestPlacesThatCannotBeWritten(t *testing.T) {
	dir := t.TempDir()
	socket := filepath.Join(dir, "socket")
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err == nil {
		err = unix.Bind(fd, &unix.SockaddrUnix{Name: socket})
	}
	if err == nil {
		err = unix.Close(fd)
	}
	succeeds(t, err)
	for local, want := range map[string]struct {
		code dfs.Code
		says string
	}{
		"":                                {dfs.Invalid, "is empty"},
		dir:                               {dfs.IsDirectory, dir + " is a directory"},
		filepath.Join(dir, "no", "where"): {dfs.NotFound, "there is no directory " + filepath.Join(dir, "no")},
		filepath.Join(dir, "no") + "/":    {dfs.NotFound, "there is no directory " + filepath.Join(dir, "no")},
		"/dev/full":                       {dfs.NoSpace, "/dev/full: no space left on device"},
		socket:                            {dfs.Invalid, socket + " is a socket"},
		"/proc/self/fd/9999":              {dfs.NotFound, "/proc/self/fd/9999: there is no such open file"},
		"/proc/nothing":                   {"", "/proc/nothing: no file can be made in its directory"},
	} {
		err := writeText(t, local, "text")
		if err == nil || want.code != "" && dfs.CodeOf(err) != want.code || !strings.Contains(err.Error(), want.says) || strings.Contains(err.Error(), ".dfs-") {
			t.Errorf("%q: got %v (%s), want %q (%s)", local, err, dfs.CodeOf(err), want.says, want.code)
		}
	}
	assertNoTemporaries(t, dir)
}

// A name like /dev/fd/3 means what the process was started with, at the place
// where that is, and never what it has opened itself.
func TestDescriptors(t *testing.T) {
	local := filepath.Join(t.TempDir(), "file")
	succeeds(t, os.WriteFile(local, []byte("first,"), 0o600))
	fd, err := unix.Open(local, unix.O_WRONLY|unix.O_APPEND, 0) // as one that was inherited
	succeeds(t, err)
	own, err := os.OpenFile(local, os.O_WRONLY, 0)
	succeeds(t, err)
	defer own.Close()
	link := filepath.Join(t.TempDir(), "link")
	succeeds(t, os.Symlink(fmt.Sprintf("/dev/fd/%d", fd), link))
	for _, name := range []string{fmt.Sprintf("/dev/fd/%d", fd), fmt.Sprintf("/proc/self/fd/%d", fd), link} {
		if err := writeText(t, name, "more,"); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := unix.Close(fd); err != nil {
		t.Error(err)
	}
	if err := writeText(t, fmt.Sprintf("/dev/fd/%d", own.Fd()), "stray"); dfs.CodeOf(err) != dfs.NotFound {
		t.Errorf("into what the process has opened itself: %v", err)
	}
	if got, err := os.ReadFile(local); err != nil || string(got) != "first,more,more,more," {
		t.Errorf("%q, %v", got, err)
	}
	for name, want := range map[string]int{"/dev/stdout": 1, "/dev/fd/7": 7, local: -1, "": -1, "/dev/null": -1} {
		if number, ok := client.Descriptor(name); ok != (want >= 0) || ok && number != want {
			t.Errorf("%q: %d, %v", name, number, ok)
		}
	}
}

// Who waits for somebody at the other end of a named pipe is told so. That blocks in the kernel, so
// this runs in real time.
func TestNamedPipes(t *testing.T) {
	f := newFakeCluster(t, 1)
	data := randomBytes(3 * chunkSize)
	stored(t, f, data)
	notices := make(chan string, 10)
	c := f.client(func(config *client.Config) { config.Notice = func(message string) { notices <- message } })
	fifo := filepath.Join(t.TempDir(), "fifo")
	succeeds(t, syscall.Mkfifo(fifo, 0o600))
	downloaded := make(chan error, 1)
	go func() {
		_, err := c.DownloadFile(t.Context(), "/file", fifo, client.DownloadOptions{})
		downloaded <- err
	}()
	virtual.Eventually(t, "it says that it waits", func() bool {
		return len(notices) > 0 && <-notices == fifo+": waiting until somebody reads from it"
	})
	got, err := os.ReadFile(fifo)
	if err != nil || !bytes.Equal(got, data) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	if err := <-downloaded; err != nil {
		t.Error(err)
	}
	if info, err := os.Stat(fifo); err != nil || info.Mode().IsRegular() {
		t.Errorf("the pipe is gone: %v", err)
	}
}
