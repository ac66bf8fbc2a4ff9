package scenario

import (
	"fmt"
	"io"
	"os"
	"syscall"
	"time"
)

// The operations in this file keep a file of a mount open between calls.

// open opens a file in a user's mount, or returns nil.
func (r *run) open(u user, name string, flags int) (f File) {
	if isOdd(name) || !u.mayWrite(name) {
		return nil
	}
	before := r.at(name)
	content := before.content
	if flags&os.O_TRUNC != 0 {
		content = ""
	}
	r.apply(route{mountProtocol, u}, change{
		what:    fmt.Sprintf("open %s with flags %#o", name, flags),
		results: map[string]string{name: content},
		edits:   true,
		do: func(_ protocol, c caller) error {
			return c.mounted(func(m FileSystem) (err error) {
				f, err = m.OpenFile(name, flags)
				return err
			})
		},
	})
	after := r.at(name)
	after.saves = before.saves // an open is no save
	after.written = before.written
	r.files[name] = after
	return f
}

func keepOpen(r *run, name string) {
	flags := pick(r.random, []int{os.O_RDONLY, os.O_RDONLY, os.O_WRONLY | os.O_TRUNC})
	others := []func(*run, string){appendTo, overwrite, edit, readFile, copyTo}
	if flags != os.O_RDONLY {
		if bucketOf(name) == versionedBucket {
			return // a writer's commits are one version until it closes
		}
		others = others[:1] // readers need not see the truncation yet, but later writes must stay
	}
	f := r.open(pick(r.random, mountUsers), name, flags)
	if f == nil {
		return
	}
	for left := 4; left > 0 && r.at(name).stable(); left-- {
		pick(r.random, others)(r, name)
	}
	err := f.Close()
	r.record("close %s: %v", name, resultOf(err))
	if err != nil {
		r.giveUp(name)
	}
}

// writeAndCrash extends a file in one of the ways that promise durability, and kills the mount
// before the file is closed.
func writeAndCrash(r *run, name string) {
	u := pick(r.random, mountUsers)
	synchronous := pick(r.random, []int{0, os.O_SYNC, syscall.O_DSYNC})
	f := r.open(u, name, os.O_WRONLY|synchronous|pick(r.random, []int{0, os.O_APPEND}))
	if f == nil {
		return
	}
	data := r.randomBytes(1 + r.random.IntN(5000))
	ch := r.appending(name, data)
	ch.what += " durably, and lose the mount"
	ch.do = func(_ protocol, c caller) error {
		return c.mounted(func(FileSystem) error {
			if _, err := f.Seek(0, io.SeekEnd); err != nil {
				return err
			}
			if _, err := io.WriteString(f, data); err != nil || synchronous != 0 {
				return err
			}
			return f.Sync()
		})
	}
	r.apply(route{mountProtocol, u}, ch)
	r.killMount(u)
	_ = f.Close() // its mount is gone
	r.startMounts()
	r.verify(r.cluster, durability, "after the crash of a mount", []string{name})
}

// contendForLock has both mounts ask for the exclusive lock of one file.
func contendForLock(r *run, name string) {
	const lease = 30 * time.Second
	began := time.Now()
	holders := 0
	for _, u := range shuffled(r.random, mountUsers) {
		f := r.open(u, name, os.O_RDWR)
		if f == nil {
			return
		}
		defer f.Close()
		err := f.Lock()
		r.record("%s: lock %s: %v", u, name, resultOf(err))
		if err == nil {
			holders++
		}
	}
	if holders > 1 && time.Since(began) < lease {
		r.violate(rightBytes, name, "two mounts hold the exclusive lock of %s", name)
	}
}
