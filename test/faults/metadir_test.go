//go:build linux

package faults

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// lossTime is within which a NameNode without its meta-dir has to have ended.
const lossTime = 15 * time.Second

// lostDir is a way for a meta-dir to get lost under a running NameNode.
type lostDir struct {
	name string
	lose func(b *faults.Bed, id string)
	back func(b *faults.Bed, id string) // nil when it is lost for good
}

func lostDirs() []lostDir {
	return []lostDir{
		{"it is deleted", (*faults.Bed).RemoveDir, nil},
		{"it is moved", (*faults.Bed).MoveDirAway, (*faults.Bed).MoveDirBack},
		{"its disk is pulled", (*faults.Bed).PullDisk, (*faults.Bed).PutBackDisk},
		{"another one is mounted over it", (*faults.Bed).MountOver, (*faults.Bed).UnmountOver},
	}
}

// TestMetaDirGone: the meta-dir of a running NameNode gets lost, of a follower
// and of the leader. It ends and says why, leaves nothing at the old place, and
// the others go on. With its directory back it is a member as before.
func TestMetaDirGone(t *testing.T) {
	faults.Duration(t)
	t.Parallel() // it waits more than it works
	random := faults.Random(t)
	rounds := slowRounds(1)
	b := faults.New(t, faults.Options{NameNodes: 3, NameNodeDisk: faults.Disk{Kind: faults.Ext4, Size: 128 << 20}})
	c := b.Client()
	l := newLedger(t, b)
	first := random.IntN(2)
	for round := range rounds {
		for i, way := range lostDirs() {
			work := newLoad(t, c, l, random, fmt.Sprintf("dir-%d-%d", round, i), 4, 0)
			work.step = (*worker).changeNames
			work.start(t.Context())
			id, role := b.LeaderAmong(b.NameNodes()...), "the leader"
			if (first+round+i)%2 == 0 {
				id, role = b.Others(id)[random.IntN(2)], "a follower"
			}
			from := len(b.Log(id))
			began := time.Now()
			way.lose(b, id)
			b.WaitEnded(id)
			took := time.Since(began)
			said := strings.TrimSpace(b.Log(id)[from:])
			t.Logf("%s of %s: %s later: %s", way.name, role, took.Round(time.Millisecond), lastLine(said))
			if took > lossTime {
				t.Errorf("%s of %s: it went on for %s", way.name, role, took)
			}
			if !strings.Contains(said, b.Dir(id)+" was moved or replaced") {
				t.Errorf("%s of %s: it does not say why it ended: %s", way.name, role, said)
			}
			if found := b.Found(id); len(found) > 0 {
				t.Errorf("%s of %s: it left %q", way.name, role, found)
			}
			b.LeaderAmong(b.Others(id)...)
			l.waitForMore(fewChanges, "the others go on")
			if way.back == nil {
				replaceMember(t, b, id)
			} else {
				way.back(b, id)
				b.Start(id)
			}
			b.WaitReady()
			l.waitForMore(fewChanges, "the others go on")
			work.quit()
			l.checkAll(t, c)
			b.SameState(c)
			if t.Failed() {
				return
			}
		}
	}
}
