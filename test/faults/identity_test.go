//go:build linux

package faults

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const (
	identityRounds = 2                // in a short run
	fewChanges     = 25               // acknowledged ones, that show that work goes on
	manyChanges    = 200              // acknowledged ones, between a copy and its use
	noteTime       = 3 * time.Second  // in which the state learns what members have acknowledged
	rejectionTime  = 30 * time.Second // in which a process that may not be who it is ends
)

// outcast is what a process says that may not be the member it says it is.
var outcast = regexp.MustCompile(`already runs at|another process|later start|old copy|by another meta-dir`)

// imposture is a group of NameNodes under load, and processes that pass
// themselves off as one of them.
type imposture struct {
	t      *testing.T
	b      *faults.Bed
	c      *client.Client
	random *rand.Rand
	l      *ledger
	work   *load
}

func newImposture(t *testing.T) *imposture {
	t.Helper()
	faults.Duration(t)
	t.Parallel() // these tests wait more than they work
	b := faults.New(t, faults.Options{NameNodes: 3})
	m := &imposture{t: t, b: b, c: b.Client(), random: faults.Random(t)}
	m.l = newLedger(t, b)
	return m
}

// begin lets clients work in directories of this name.
func (m *imposture) begin(name string) {
	m.t.Helper()
	m.work = newLoad(m.t, m.c, m.l, m.random, name, 4, 0)
	m.work.step = (*worker).changeNames
	m.work.start(m.t.Context())
	m.l.goOn(fewChanges)
}

// end compares what is there with what was acknowledged, on all NameNodes.
func (m *imposture) end() {
	m.t.Helper()
	m.work.quit()
	m.l.checkAll(m.t, m.c)
	m.b.SameState(m.c)
}

// lead makes a NameNode the leader.
func (m *imposture) lead(id string) {
	m.t.Helper()
	m.b.WaitUntil(id+" leads", func() bool {
		if m.b.LeaderAmong(m.b.NameNodes()...) == id {
			return true
		}
		_ = transfer(m.b, m.c, id) // is tried again
		return false
	})
}

// anyone returns one of some NameNodes.
func (m *imposture) anyone(ids []string) string { return ids[m.random.IntN(len(ids))] }

// refused waits until a process has ended by itself, and makes sure that it has
// said why. From is how long its log was before.
func (m *imposture) refused(name string, from int) {
	m.t.Helper()
	began := time.Now()
	m.b.WaitEnded(name)
	said := strings.TrimSpace(m.b.Log(name)[from:])
	m.t.Logf("%s ended after %s: %s", name, time.Since(began).Round(time.Millisecond), lastLine(said))
	if !outcast.MatchString(said) {
		m.t.Errorf("%s does not say why it ended: %s", name, said)
	}
	if took := time.Since(began); took > rejectionTime {
		m.t.Errorf("%s went on for %s", name, took)
	}
}

// logged is how long the log of a process is.
func (m *imposture) logged(name string) int {
	m.t.Helper()
	return len(m.b.Log(name))
}

// unseated makes sure that a member is known by its own address.
func (m *imposture) unseated(id, impostor string) {
	m.t.Helper()
	group, _, err := admin.New(m.c).Members(m.t.Context())
	if err != nil {
		m.t.Fatal(err)
	}
	for _, member := range group.Members {
		if string(member.ID) == id && (member.URL == m.b.URL(impostor) || member.RaftAddr != m.b.Member(id).RaftAddr) {
			m.t.Errorf("%s, which runs at %s, was taken for a member at %s and %s", id, m.b.URL(id), member.RaftAddr, member.URL)
		}
	}
}

// loseLeader stops one NameNode that is neither the leader nor id, lets the two
// acknowledge something, and kills the leader: what the two have acknowledged is
// safe only if id is who the leader took it for.
func (m *imposture) loseLeader(id string) {
	m.t.Helper()
	leader := m.b.LeaderAmong(m.b.NameNodes()...)
	if leader == id {
		leader = m.anyone(m.b.Others(id))
		m.lead(leader)
	}
	third := m.b.Others(leader, id)[0]
	m.b.Pause(third)
	m.l.goOn(fewChanges)
	m.b.Kill(leader)
	m.b.Continue(third)
	m.b.LeaderAmong(m.b.Others(leader)...)
	m.l.goOn(fewChanges)
	m.b.Start(leader)
	m.b.WaitReady()
}

// cloning is a way to get two processes from one meta-dir.
type cloning struct {
	leads    bool // the original does
	running  bool // while it was copied
	early    bool // the copy is of before many changes
	restarts int  // of the original, before the copy is started
	during   bool // one more of them while the copy is being started
	again    int  // starts of the copy after the first one
	quiet    bool // nothing changes between the copy and its use, so that it lacks nothing
}

func clonings() []cloning {
	return []cloning{
		{},
		{quiet: true, again: 2},
		{quiet: true, restarts: 1, again: 2},
		{early: true, again: 2},
		{running: true, during: true},
		{leads: true, running: true, early: true},
		{restarts: 2, again: 2},
		{leads: true, again: 1},
		{running: true, early: true, restarts: 1, during: true, again: 1},
		{leads: true, early: true, during: true},
	}
}

// TestClone: a copy of a NameNode's meta-dir is started at another address while
// the original runs. It is not taken for the original, or the original is not
// taken for it: one of the two ends, and what was acknowledged is there when the
// leader is lost afterwards.
func TestClone(t *testing.T) {
	m := newImposture(t)
	ways := clonings()
	order := m.random.Perm(len(ways))
	for round := range faults.Rounds(identityRounds) {
		way := ways[order[round%len(ways)]]
		t.Logf("round %d: %+v", round+1, way)
		m.begin(fmt.Sprintf("clone-%d", round))
		m.clone(way)
		m.end()
		if t.Failed() {
			return
		}
	}
}

func (m *imposture) clone(way cloning) {
	m.t.Helper()
	original := m.anyone(m.b.Others(m.b.LeaderAmong(m.b.NameNodes()...)))
	if way.quiet {
		m.work.quit()
	}
	halt, resume := m.b.Stop, m.b.Start
	if way.running { // like a snapshot of its disk: a log and a journal of different moments are refused as damaged
		halt, resume = m.b.Pause, m.b.Continue
	}
	halt(original)
	dir := m.b.CopyDir(original)
	resume(original)
	m.b.WaitReady()
	if way.early {
		m.l.goOn(manyChanges)
	}
	for range way.restarts {
		m.b.Restart(original)
		m.b.WaitReady()
	}
	if way.leads {
		m.lead(original)
	}
	copied := m.b.AddCopy(original, dir)
	defer m.b.DropCopy(copied)
	if way.during {
		m.b.Restart(original)
	}
	if !m.oneEnds(original, copied) {
		if way.early {
			m.t.Errorf("a copy that lacks what %s has acknowledged was taken for it", original)
		}
		m.b.Kill(copied) // nobody was there when it came, so it had a right to the seat
		replaceMember(m.t, m.b, original)
		if way.quiet {
			m.work.start(m.t.Context())
		}
		return
	}
	for range way.again {
		from := m.logged(copied)
		m.b.Start(copied)
		m.refused(copied, from)
	}
	m.unseated(original, copied)
	m.b.WaitReady()
	if way.quiet {
		m.work.start(m.t.Context())
	}
	m.loseLeader(original)
}

// oneEnds waits until the original or its copy has ended, and tells whether it is
// the copy.
func (m *imposture) oneEnds(original, copied string) bool {
	m.t.Helper()
	a := newAsker(m.b, isolatedTimeout)
	deadline := time.Now().Add(rejectionTime)
	ready := 0
	for m.b.Running(original) && m.b.Running(copied) {
		if status, _ := a.ask("GET", m.b.URL(copied)+protocol.Ready.Pattern, ""); status == 200 {
			ready++
		}
		if time.Now().After(deadline) {
			m.t.Errorf("%s and its copy both run, and the copy called itself ready %d times", original, ready)
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	ended := copied
	if m.b.Running(copied) {
		ended = original
	}
	if !m.b.Running(ended) {
		m.refused(ended, 0)
	}
	return ended == copied || m.t.Failed()
}

// putting is how a meta-dir is put back from an earlier copy.
type putting struct {
	name    string
	changes int  // acknowledged ones that the copy lacks
	lag     bool // the third NameNode is behind when the leader is lost right after
	loss    bool // the leader is lost right after
	all     bool // all NameNodes are started again at once
}

func puttings() []putting {
	return []putting{
		{name: "nothing is missing"},
		{name: "with many changes missing, while the leader lives", changes: manyChanges},
		{name: "with few changes missing", changes: fewChanges},
		{name: "and the leader is lost right after", changes: manyChanges, loss: true},
		{name: "and the leader is lost while the third is behind", changes: manyChanges, loss: true, lag: true},
		{name: "and all are started at once", changes: manyChanges, all: true},
		{name: "and all are started, the one that led last, and the third is behind", changes: manyChanges, all: true, lag: true},
	}
}

// TestOldMetaDir: the meta-dir of a NameNode is put back from an earlier copy. It
// is refused, and removed and let in again; or it lacks nothing that matters.
func TestOldMetaDir(t *testing.T) {
	m := newImposture(t)
	ways := puttings()
	order := m.random.Perm(len(ways))
	for round := range faults.Rounds(identityRounds) {
		way := ways[order[round%len(ways)]]
		t.Logf("round %d: %s", round+1, way.name)
		m.begin(fmt.Sprintf("old-%d", round))
		m.putBack(way)
		m.end()
		if t.Failed() {
			return
		}
	}
}

func (m *imposture) putBack(way putting) {
	m.t.Helper()
	leader := m.b.LeaderAmong(m.b.NameNodes()...)
	old := m.anyone(m.b.Others(leader))
	third := m.b.Others(leader, old)[0]
	m.b.Stop(old)
	dir := m.b.CopyDir(old)
	if way.changes > 0 {
		m.b.Start(old)
		m.b.WaitReady()
		m.l.goOn(way.changes)
		time.Sleep(noteTime) // what a new leader has to know, the state must have learned
		m.lead(leader)
	}
	if way.lag {
		m.b.Pause(third)
		m.l.goOn(fewChanges)
	}
	m.b.Kill(old)
	m.putBackFrom(old, dir, way.changes > 0 && m.random.IntN(2) == 0)
	from := m.logged(old)
	switch {
	case way.all:
		m.b.Kill()
		m.b.Start(old, third)
		if way.lag { // the two are alone for a while
			time.Sleep(time.Duration(1000+m.random.IntN(3000)) * time.Millisecond)
		}
		m.b.Start(leader)
	case way.loss:
		m.b.Start(old)
		m.b.Kill(leader)
		if way.lag {
			m.b.Continue(third)
		}
		time.Sleep(time.Duration(m.random.IntN(3000)) * time.Millisecond) // the two are alone for a while
		m.b.Start(leader)
	default:
		m.b.Start(old)
		if way.lag {
			m.b.Continue(third)
		}
	}
	if !startsOrEnds(m.t, m.b, old) {
		m.refused(old, from)
		if way.changes == 0 {
			m.t.Errorf("%s lacks nothing and was refused", old)
		}
		m.l.goOn(fewChanges)
		replaceMember(m.t, m.b, old)
	} else if way.changes > 0 {
		m.t.Errorf("%s came back without what it had acknowledged", old)
	}
	m.l.goOn(fewChanges)
}

// putBackFrom puts a meta-dir back, or only the log in it, so that it is not known
// by the number of its starts.
func (m *imposture) putBackFrom(id, dir string, logOnly bool) {
	m.t.Helper()
	path := filepath.Join(m.b.Dir(id), "identity.json")
	identity, err := os.ReadFile(path)
	if err != nil {
		m.t.Fatal(err)
	}
	m.b.PutBack(id, dir)
	if !logOnly {
		return
	}
	m.t.Logf("only the log of %s is put back", id)
	if err := os.WriteFile(path, identity, 0o600); err != nil {
		m.t.Fatal(err)
	}
}

// TestMovedNameNode: a NameNode is moved to another address, and its old host
// starts it again and again.
func TestMovedNameNode(t *testing.T) {
	m := newImposture(t)
	for round := range faults.Rounds(identityRounds) {
		moved := m.b.LeaderAmong(m.b.NameNodes()...)
		if round%2 == 0 {
			moved = m.anyone(m.b.Others(moved))
		}
		m.begin(fmt.Sprintf("moved-%d", round))
		m.b.Stop(moved)
		old := m.b.Move(moved)
		m.b.Start(moved)
		m.readdress(moved)
		m.b.WaitReady()
		for range 3 {
			from := m.logged(old)
			m.b.Start(old)
			m.l.goOn(fewChanges)
			m.refused(old, from)
			m.unseated(moved, old)
		}
		m.loseLeader(moved)
		m.end()
		m.b.DropCopy(old)
		if t.Failed() {
			return
		}
	}
}

// readdress tells the group where a NameNode is now, as an operator does.
func (m *imposture) readdress(id string) {
	m.t.Helper()
	member := m.b.Member(id)
	var last string
	m.b.WaitUntil(id+" is readdressed", func() bool {
		out, err := m.b.Command("admin", "readdress", id, member.RaftAddr, member.URL).CombinedOutput()
		if err != nil && string(out) != last {
			last = string(out)
			m.t.Logf("readdress: %s", strings.TrimSpace(last)) // it may not listen yet
		}
		return err == nil
	})
}
