package leader

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func TestSupported(t *testing.T) {
	const level = fsm.MaxLevel - 1
	member := func(id string, lowest, highest uint64) protocol.UpgradeMember {
		return protocol.UpgradeMember{ID: dfs.NodeID(id), Version: "9", MinLevel: lowest, MaxLevel: highest}
	}
	own := member("nn1", fsm.MinLevel, fsm.MaxLevel)
	earlier := protocol.UpgradeMember{ID: "nn2", Version: "8", MinLevel: 1, MaxLevel: level}
	later := member("nn2", 1, fsm.MaxLevel+5)
	silent := protocol.UpgradeMember{ID: "nn3", MinLevel: 1, MaxLevel: fsm.MaxLevel, Problem: "it sleeps"}
	for _, test := range []struct {
		name    string
		members []protocol.UpgradeMember
		next    uint64
		says    []string
	}{
		{"all", []protocol.UpgradeMember{own, member("nn2", 1, fsm.MaxLevel)}, fsm.MaxLevel, nil},
		{"one knows more", []protocol.UpgradeMember{own, later}, fsm.MaxLevel, nil},
		{"one knows less", []protocol.UpgradeMember{own, earlier}, level, []string{"nn2 runs version 8: upgrade it"}},
		{"one is silent", []protocol.UpgradeMember{own, silent}, level, []string{"nn3 could not be asked (it sleeps)"}},
		{"both", []protocol.UpgradeMember{own, earlier, silent}, level, []string{"nn2 runs version 8: upgrade it; nn3 could not be asked"}},
		{"one is too new", []protocol.UpgradeMember{own, member("nn2", fsm.MaxLevel+1, fsm.MaxLevel+1)}, level, []string{"nn2 runs version 9, which requires feature level"}},
	} {
		next, obstacle := Supported(level, test.members)
		if next != test.next || (obstacle == "") != (test.says == nil) {
			t.Errorf("%s: level %d, %q", test.name, next, obstacle)
		}
		for _, says := range test.says {
			if !strings.Contains(obstacle, says) {
				t.Errorf("%s: %q does not say %q", test.name, obstacle, says)
			}
		}
	}
	if next, _ := Supported(fsm.MaxLevel, []protocol.UpgradeMember{own, earlier}); next != fsm.MaxLevel {
		t.Errorf("the level would be lowered to %d", next)
	}
}

// TestInterruptedSupport: the time begins anew after any round in which not all
// members supported a higher level.
func TestInterruptedSupport(t *testing.T) {
	var u Upgrade
	u.record(true)
	since := u.since
	if u.record(true); !u.since.Equal(since) {
		t.Errorf("the time began anew without an interruption")
	}
	if waited := u.record(false); waited != 0 || !u.since.IsZero() {
		t.Errorf("after an interruption: %s since %s", waited, u.since)
	}
}

// fakeMembers are two NameNodes, of which one may be of an earlier version.
type fakeMembers struct {
	earlier  atomic.Bool
	progress []fsm.MemberProgress
}

func (m *fakeMembers) AskMembers(context.Context) []protocol.UpgradeMember {
	members := []protocol.UpgradeMember{{ID: "nn1", MinLevel: 1, MaxLevel: fsm.MaxLevel}, {ID: "nn2", MinLevel: 1, MaxLevel: fsm.MaxLevel}}
	if m.earlier.Load() {
		members[1].MaxLevel = 1
	}
	return members
}
func (m *fakeMembers) Steady(_ context.Context, do func() error) error { return do() }
func (m *fakeMembers) Founding() bool                                  { return false }
func (m *fakeMembers) Progress() []fsm.MemberProgress                  { return m.progress }
func (m *fakeMembers) TakeSeat(context.Context) error                  { return nil }

// The level is raised when all members have supported a higher one for long enough.
func TestLevelIsRaised(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, members := newFakeGroup(t), new(fakeMembers)
		members.earlier.Store(true)
		g.self.SetSettings(testSettings().With(clusterconfig.FinalizeAfter, "1h"))
		ctx, cancel := context.WithCancel(t.Context())
		u := g.newLeader(ctx, DefaultConfig(), g, noDataNodes{}).Upgrade
		u.members = members
		ended := make(chan error)
		go func() { ended <- u.Run() }()
		time.Sleep(3 * time.Hour)
		if err := u.Raise(t.Context()); dfs.CodeOf(err) != dfs.Conflict || u.level() != 1 {
			t.Errorf("one is of an earlier version: level %d, %v", u.level(), err)
		}
		members.earlier.Store(false)
		time.Sleep(55 * time.Minute)
		if left, automatic := u.Remaining(); u.level() != 1 || !automatic || left > 5*time.Minute+upgradeInterval {
			t.Errorf("after 55 minutes: level %d, %s remain", u.level(), left)
		}
		time.Sleep(6 * time.Minute)
		if u.level() != fsm.MaxLevel {
			t.Errorf("after an hour: level %d", u.level())
		}
		cancel()
		<-ended
	})
}

// What members have made durable is noted while there is more to note than that it was.
func TestProgressIsNoted(t *testing.T) {
	g, members := newFakeGroup(t), new(fakeMembers)
	g.apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
	for _, id := range []dfs.NodeID{"nn1", "nn2"} {
		g.apply(&fsm.SeatMember{ID: id, Instance: string(id), Incarnation: fsm.Incarnation{Count: 1, Nonce: 7}, URL: "http://" + string(id), RaftAddr: string(id) + ":7000"})
	}
	p := &progress{group: g.group(), members: members}
	recorded := func(index uint64) bool {
		members.progress = []fsm.MemberProgress{{ID: "nn1", Nonce: 7, Term: 1, Index: index}, {ID: "nn2", Nonce: 8, Term: 1, Index: index}}
		before := len(g.proposed)
		p.record()
		return len(g.proposed) > before
	}
	if !recorded(3) || recorded(g.index) || !recorded(g.index+1) {
		t.Error("what is new is not noted, or that it was noted is")
	}
	g.Read(func(s *fsm.State) {
		if other, _ := s.Member("nn2"); other.Durable != 0 {
			t.Errorf("an earlier process of nn2 is believed: %+v", other)
		}
	})
}
