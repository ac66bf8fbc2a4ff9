//go:build linux

package mount_test

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
)

func TestWriteback(t *testing.T) {
	b := newBed(t, 1)
	b.run("files", writeback)
	b.run("unpacking", unpacking)
	b.run("reused-path", reusedPath)
	b.run("loss-under-a-lock", lossUnderALock)
	b.runPair("quotas", queueRespectsQuotas, writesBack, noRounds)
}

func writesBack(s *setup) { s.Writeback = true }

// noRounds keeps files queued until something waits for them.
func noRounds(s *setup) { s.SetRound(time.Hour) }

func writeback(b bed, root string) {
	dir, ctx, then := b.mount(root, writesBack), b.t.Context(), time.Unix(1e9, 0)
	must(b.t, os.Mkdir(dir+"/d", 0o755))
	contents := []string{"", "small", random(100 << 10), random(3 << 20)}
	for i, content := range contents {
		name := fmt.Sprint(dir, "/d/", i)
		f := b.open(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY)
		must(b.t, write(f, content), f.Chmod(0o640), os.Chtimes(name, then, then))
		ino := b.stat(name).Ino
		must(b.t, f.Close())
		if b.shows(name, content); b.stat(name).Ino != ino {
			b.t.Errorf("the inode of %s has changed", name)
		}
	}
	taken := b.open(dir+"/d/taken", os.O_CREATE|os.O_EXCL|os.O_WRONLY)
	_, err := b.Operator.Upload(ctx, root+"/d/taken", strings.NewReader("theirs"), client.UploadOptions{})
	late := errors.Is(err, client.ErrExists) // on a slow machine, the file was stored first
	must(b.t, write(taken, "ours"), taken.Close(), writeFile(dir+"/d/temporary", "moved"), os.Rename(dir+"/d/temporary", dir+"/d/moved"))
	b.stored(root+"/d/moved", "moved")
	var kept []string
	for entry, err := range b.Operator.List(ctx, root+"/d") {
		if must(b.t, err); strings.HasPrefix(entry.Name, "taken") {
			kept = append(kept, entry.Path)
		} else if i, err := strconv.Atoi(entry.Name); err == nil {
			if b.stored(entry.Path, contents[i]); entry.Mode() != 0o640 || !entry.MTime.Equal(then) {
				b.t.Errorf("%s is %+v", entry.Name, entry)
			}
		}
	}
	if b.stored(kept[len(kept)-1], "ours"); !late {
		b.stored(kept[0], "theirs")
	}

	must(b.t, os.Mkdir(dir+"/full", 0o755), b.Operator.SetQuota(ctx, root+"/full", client.Quota{Bytes: 2}))
	closed := writeFile(dir+"/full/f", "too much")
	b.refused("the loss", errors.Join(closed, b.open(dir, os.O_RDONLY).Sync()), syscall.EDQUOT)
}

// unpacking does what tar does, with more files than the queue of --writeback holds.
func unpacking(b bed, root string) {
	const dirs, files = 12, 15
	dir, other, then := b.mount(root, writesBack), b.mount(root), time.Unix(1e9, 0)
	described := func(name string, untouched bool) {
		if st := b.stat(name); st.Mode&0o777 != 0o750 || st.Uid != 7 || (st.Mtim.Sec == then.Unix()) != untouched {
			b.t.Errorf("%s has the mode %o, the owner %d and the time %d", name, st.Mode, st.Uid, st.Mtim.Sec)
		}
	}
	for i := range dirs {
		sub := fmt.Sprint(dir, "/", i)
		must(b.t, os.Mkdir(sub, 0o700))
		for j := range files {
			must(b.t, writeFile(fmt.Sprint(sub, "/", j), fmt.Sprint(i, j)))
		}
		must(b.t, os.Chtimes(sub, then, then), os.Chown(sub, 7, 7), os.Chmod(sub, 0o750))
		described(sub, true)
	}
	must(b.t, writeFile(fmt.Sprint(dir, "/", dirs-1, "/later"), ""), b.open(dir, os.O_RDONLY).Sync())
	for i := range dirs {
		described(fmt.Sprint(other, "/", i), i < dirs-1)
		for j := range files {
			b.stored(fmt.Sprint(root, "/", i, "/", j), fmt.Sprint(i, j))
		}
	}
	must(b.t, os.Mkdir(dir+"/last", 0o755), writeFile(dir+"/last/f", "alone"))
	b.WaitUntil("a file is stored without a full batch", func() bool {
		_, err := b.Operator.Stat(b.t.Context(), root+"/last/f")
		return err == nil
	})
}

// reusedPath has another directory take the path of one whose file waits.
func reusedPath(b bed, root string) {
	dir, other := b.mount(root, writesBack, noRounds), b.mount(root)
	must(b.t, os.MkdirAll(dir+"/a/b", 0o755), writeFile(dir+"/a/b/f", "old"))
	must(b.t, os.Rename(other+"/a", other+"/old"), os.MkdirAll(other+"/a/b", 0o755), b.open(dir, os.O_RDONLY).Sync())
	b.stored(root+"/old/b/f", "old")
}

// lossUnderALock is 'flock FILE tar x', whose lock ends with a close that cannot fail.
func lossUnderALock(b bed, root string) {
	dir, other := b.mount(root, writesBack, noRounds), b.mount(root)
	lock := b.open(dir+"/lock", os.O_CREATE|os.O_RDWR)
	must(b.t, syscall.Flock(int(lock.Fd()), syscall.LOCK_EX), os.Mkdir(dir+"/full", 0o755))
	must(b.t, writeFile(dir+"/full/f", "too much"), b.Operator.SetQuota(b.t.Context(), root+"/full", client.Quota{Bytes: 2}))
	must(b.t, lock.Close(), syscall.Flock(int(b.open(other+"/lock", os.O_RDWR).Fd()), syscall.LOCK_EX))
	b.refused("the loss", b.open(dir, os.O_RDONLY).Sync(), syscall.EDQUOT)
}

// queueRespectsQuotas is mv of a tree, which deletes the originals unless a call fails.
func queueRespectsQuotas(p pair) {
	for dir, test := range map[string]struct {
		quota client.Quota
		flags int
	}{
		"/bytes":      {client.Quota{Bytes: 10}, 0},
		"/files":      {client.Quota{Files: 2}, 0},
		"/not-queued": {client.Quota{Bytes: 10}, os.O_APPEND},
	} {
		must(p.t, os.Mkdir(p.one+dir, 0o755), p.Operator.SetQuota(p.t.Context(), p.root+dir, test.quota))
		must(p.t, writeFile(p.one+dir+"/1", "fits"), writeFile(p.one+dir+"/2", "fits"))
		f, err := os.OpenFile(p.one+dir+"/3", os.O_CREATE|os.O_WRONLY|test.flags, 0o644)
		if err == nil {
			err = errors.Join(write(f, "more"), f.Close())
		}
		p.refused("the third file in "+dir, err, syscall.EDQUOT)
		must(p.t, p.open(p.one, os.O_RDONLY).Sync())
		p.shows(p.two+dir+"/1", "fits")
		p.shows(p.two+dir+"/2", "fits")
	}
}
