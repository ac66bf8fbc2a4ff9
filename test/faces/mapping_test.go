//go:build linux

package faces

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/internal/testbed/faults"
)

// TestMappingAfterAnotherMountAppends maps a file without an fstat, at sizes around that of a page.
func TestMappingAfterAnotherMountAppends(t *testing.T) {
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2})
	writer, reader, data := site.mount(), site.mount("--attr-timeout", "1h"), noise(3<<12)
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	for _, size := range []int{1, 4096, 4097, len(data)} {
		name := fmt.Sprint("/", size)
		check(t, os.WriteFile(writer.dir+name, nil, 0o644))
		_, err := os.Stat(reader.dir + name)
		check(t, err)
		check(t, os.WriteFile(writer.dir+name, data[:size], 0o644))
		fd, err := syscall.Open(reader.dir+name, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
		check(t, err)
		mapped, err := syscall.Mmap(fd, 0, size, syscall.PROT_READ, syscall.MAP_SHARED)
		if check(t, err); !bytes.Equal(mapped, data[:size]) {
			t.Errorf("the mapping of %d bytes has others than were written", size)
		}
		check(t, errors.Join(syscall.Munmap(mapped), syscall.Close(fd)))
	}
}

func TestMappedWritesAreCommitted(t *testing.T) {
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2})
	writer, reader := site.mount("--commit-interval", "0s"), site.mount()
	check(t, os.WriteFile(writer.dir+"/f", []byte("old"), 0o644))
	mapFile := func() (*os.File, []byte) {
		f, err := os.OpenFile(writer.dir+"/f", os.O_RDWR, 0)
		check(t, err)
		mapped, err := syscall.Mmap(int(f.Fd()), 0, 3, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
		check(t, err)
		return f, mapped
	}
	shows := func(when, want string) {
		if got, err := os.ReadFile(reader.dir + "/f"); err != nil || string(got) != want {
			t.Errorf("%s the file has %q, not %q: %v", when, got, want, err)
		}
	}
	first, one := mapFile()
	second, two := mapFile()
	copy(one, "one")
	check(t, errors.Join(syscall.Munmap(one), first.Close()))
	shows("after a close beside another mapping", "one")

	check(t, errors.Join(second.Close(), syscall.Unmount(writer.dir, syscall.MNT_DETACH)))
	copy(two, "two")
	check(t, errors.Join(syscall.Munmap(two), writer.cmd.Wait()))
	shows("after the last user of the mount", "two")
	writer.start() // which the end of the test unmounts
}
