//go:build linux

package mount_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestHolderAndAFullNameNode(t *testing.T) {
	t.Parallel()
	b := newSerialBed(t, inproc.Config{Change: func(c *namenode.Config) { c.StateBytes = 256 << 10 }})
	b.run("for-a-while", fullForAWhile)
	b.run("for-long", fullForLong)
}

// ballast makes a file with several names, each of which has its own copy of the attributes. So one change, fill,
// takes the namespace from well below its limit to well above it.
func (b bed) ballast() (fill func()) {
	heavy, err := client.NewAttributes(map[string]string{"ballast": strings.Repeat("x", 60<<10)})
	must(b.t, err)
	b.put("/ballast/f", "")
	for i := range 4 {
		must(b.t, b.Operator.Link(b.t.Context(), "/ballast/f", fmt.Sprint("/ballast/", i), client.LinkOptions{}))
	}
	return func() {
		must(b.t, b.Operator.SetAttributes(b.t.Context(), "/ballast/f", client.AttributeChange{Set: heavy}))
	}
}

func fullForAWhile(b bed, root string) {
	b.put(root+"/removed", "")
	fill := b.ballast()
	h := b.holder(root, keepsQueue, noRounds, neverLapses, func(s *setup) { s.SetSpaceWait(2 * time.Minute) })
	top, synced := b.open(h.dir, os.O_RDONLY), make(chan error, 1)
	h.acquire("", true)
	must(b.t, os.Remove(h.dir+"/removed"), writeFile(h.dir+"/made", ""))
	fill()
	go func() { synced <- top.Sync() }()
	virtual.Eventually(b.t, "the queue is refused, unless an idle holder has stored it before", func() bool {
		metrics, err := admin.New(b.Operator).Metrics(b.t.Context(), b.URLs()[0])
		return err == nil && strings.Contains(metrics, `route="/inodes/operations",status="507"`) || len(synced) > 0
	})
	must(b.t, b.Operator.Delete(b.t.Context(), "/ballast", client.DeleteOptions{Recursive: true, Permanent: true}))
	must(b.t, <-synced)
	b.lists(h.dir, "made")
}

// fullForLong fails the calls that wait for the queue, and keeps that, with the content of closed files.
func fullForLong(b bed, root string) {
	fill := b.ballast()
	h := b.holder(root, keepsQueue, noRounds, neverLapses, func(s *setup) { s.SetSpaceWait(time.Nanosecond) })
	top := b.open(h.dir, os.O_RDONLY)
	h.acquire("", true)
	must(b.t, os.Mkdir(h.dir+"/made", 0o755), top.Sync()) // what acquire has queued
	fill()
	f := b.open(h.dir+"/made/f", os.O_CREATE|os.O_WRONLY)
	inherited, err := syscall.Dup(int(f.Fd()))
	must(b.t, err, write(f, "kept"), f.Close(), syscall.Close(inherited))
	b.refused("an open for writing", appendFile(f.Name(), " and more"), syscall.ENOSPC)
	b.refused("sync", top.Sync(), syscall.ENOSPC)
	b.refused("sync again", top.Sync(), syscall.ENOSPC)

	requests := inodes.NewClient(inproc.ClientWith(b.t, b.Cluster, b.Credential()))
	session, err := requests.NewSession(b.t.Context(), time.Hour, "another mount")
	must(b.t, err)
	requests.ActAs(session.Token)
	if _, err := requests.Delegate(b.t.Context(), "/ballast", true, 1); !errors.Is(err, client.ErrNoSpace) {
		b.t.Errorf("asking for a write delegation: %v", err)
	}
	must(b.t, errorOf(requests.Delegate(b.t.Context(), "/ballast", false, 0)))

	must(b.t, b.Operator.Delete(b.t.Context(), "/ballast", client.DeleteOptions{Recursive: true, Permanent: true}))
	virtual.Eventually(b.t, "sync succeeds", func() bool { return top.Sync() == nil })
	b.stored(root+"/made/f", "kept")
}
