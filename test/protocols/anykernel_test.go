//go:build linux

package protocols

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// The tests of this file check what depends on the version of Linux. The suite guest runs them on Debian's.

// givenMounts returns a new directory in each mount of -mounts, or nil without that flag.
func givenMounts(t *testing.T) (dirs []string) {
	if *mountsFlag == "" {
		return nil
	}
	mounts := strings.Split(*mountsFlag, ",")
	made, err := os.MkdirTemp(mounts[0], "")
	check(t, err)
	for _, dir := range mounts {
		dirs = append(dirs, filepath.Join(dir, filepath.Base(made)))
	}
	return dirs
}

// twoMounts returns one empty directory as two mounts show it.
func twoMounts(t *testing.T) []string {
	if dirs := givenMounts(t); dirs != nil {
		return dirs[:2]
	}
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2})
	return []string{site.mount().dir, site.mount().dir}
}

// needsMsync tells whether only msync, fsync and close are sure to commit mapped pages while other threads close or
// sync the file, as the table of kernels in docs/reference/mount-cases.md says.
var needsMsync = sync.OnceValue(func() bool { return kernelBefore(6, 16) })

func kernelBefore(wantMajor, wantMinor int) bool {
	var name unix.Utsname
	var major, minor int
	if err := unix.Uname(&name); err != nil {
		panic(err)
	}
	if _, err := fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &major, &minor); err != nil {
		panic(err)
	}
	return major < wantMajor || major == wantMajor && minor < wantMinor
}

func TestAnyKernelMapsAFileThatIsOpenForAppending(t *testing.T) {
	dirs := twoMounts(t)
	f, err := os.OpenFile(dirs[0]+"/f", os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o644)
	check(t, errors.Join(err, f.Truncate(3)))
	mapped, err := syscall.Mmap(int(f.Fd()), 0, 3, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	check(t, err)
	copy(mapped, "one")
	check(t, errors.Join(unix.Msync(mapped, unix.MS_SYNC), syscall.Munmap(mapped)))

	other, err := os.OpenFile(dirs[1]+"/f", os.O_WRONLY|os.O_APPEND, 0)
	check(t, err)
	_, err = other.WriteString(" two")
	check(t, errors.Join(err, other.Close()))
	_, err = f.WriteString(" three")
	check(t, errors.Join(err, f.Close()))
	for _, dir := range dirs {
		if got := readFile(t, dir+"/f"); got != "one two three" {
			t.Errorf("%s has %q", dir, got)
		}
	}
}

// TestAnyKernelKeepsAppendsWhole has two mounts append records that cross pages, through several commits of the timer.
func TestAnyKernelKeepsAppendsWhole(t *testing.T) {
	const recordSize = kernelPage + 1
	dirs := twoMounts(t)
	ways := []struct {
		name  string
		flags int
	}{
		{"writing", os.O_WRONLY | os.O_APPEND},
		{"both", os.O_RDWR | os.O_APPEND},
		{"late", os.O_WRONLY}, // its appends pass through the pages of every kernel
	}
	for _, way := range ways {
		var writers sync.WaitGroup
		written := make([]int, len(dirs))
		for i, dir := range dirs {
			f, err := os.OpenFile(dir+"/"+way.name, os.O_CREATE|way.flags, 0o644)
			check(t, err)
			_, err = unix.FcntlInt(f.Fd(), unix.F_SETFL, os.O_APPEND)
			check(t, err)
			record := strings.Repeat(fmt.Sprint(i), recordSize-1) + "\n"
			writers.Go(func() {
				var err error
				for until := time.Now().Add(3 * time.Second); err == nil && time.Now().Before(until); written[i]++ {
					_, err = f.WriteString(record)
				}
				if err := errors.Join(err, f.Close()); err != nil {
					t.Error(err)
				}
			})
		}
		writers.Wait()
		content := readFile(t, dirs[0]+"/"+way.name)
		for i, want := range written {
			whole := strings.Count(content, strings.Repeat(fmt.Sprint(i), recordSize-1)+"\n")
			if whole != want {
				t.Errorf("%s: %d of the %d records of mount %d are whole", way.name, whole, want, i)
			}
		}
	}
}

// TestAnyKernelCountsInAMappingUnderALock has the kernel begin to write the page back just before each unlock,
// as its flusher may at any time.
func TestAnyKernelCountsInAMappingUnderALock(t *testing.T) {
	const steps = 150 // without the mount's barrier, Linux 6.1 loses about one in twenty
	dirs := twoMounts(t)
	check(t, os.WriteFile(dirs[0]+"/counter", make([]byte, kernelPage), 0o644))
	var fds [2]int
	var pages [2][]byte
	for i, dir := range dirs {
		fds[i], pages[i] = mapFile(t, dir+"/counter", kernelPage)
	}
	for step := range steps {
		fd, page := fds[step%2], pages[step%2]
		check(t, syscall.Flock(fd, syscall.LOCK_EX))
		page[0]++
		check(t, unix.SyncFileRange(fd, 0, 0, unix.SYNC_FILE_RANGE_WRITE))
		check(t, syscall.Flock(fd, syscall.LOCK_UN))
	}
	for i := range dirs {
		check(t, errors.Join(syscall.Munmap(pages[i]), syscall.Close(fds[i])))
	}
	if got := readFile(t, dirs[0]+"/counter")[0]; got != steps {
		t.Errorf("the counter is %d after %d steps", got, steps)
	}
}

// TestAnyKernelCommitsAnUnmappedPageAtTheUnlock uses new files, so that nothing tells the mount of the mapping.
func TestAnyKernelCommitsAnUnmappedPageAtTheUnlock(t *testing.T) {
	dirs := twoMounts(t)
	for step := range 30 {
		name := fmt.Sprint("/", step)
		check(t, os.WriteFile(dirs[0]+name, make([]byte, kernelPage), 0o644))
		fd, page := mapFile(t, dirs[0]+name, kernelPage)
		check(t, syscall.Flock(fd, syscall.LOCK_EX))
		page[0] = 1
		check(t, errors.Join(syscall.Munmap(page), syscall.Flock(fd, syscall.LOCK_UN)))
		if readFile(t, dirs[1]+name)[0] != 1 {
			t.Errorf("the unlock of %s has missed the store", name)
		}
		check(t, syscall.Close(fd))
	}
}
