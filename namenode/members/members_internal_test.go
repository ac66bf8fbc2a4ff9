package members

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
	"github.com/dfs-go/dfs-go/namenode/contacts"
	"github.com/dfs-go/dfs-go/namenode/solo"
)

// fakeGroup is a group whose membership is a list, and NameNodes that answer at Raft
// addresses.
type fakeGroup struct {
	Group   // what is not needed
	members []cluster.Member
	there   map[string]cluster.PeerInfo
}

func (g *fakeGroup) Members() ([]cluster.Member, error) { return slices.Clone(g.members), nil }
func (g *fakeGroup) Term() uint64                       { return 3 }

func (g *fakeGroup) Probe(_ context.Context, raftAddr string) (cluster.PeerInfo, error) {
	if info, answers := g.there[raftAddr]; answers {
		return info, nil
	}
	return cluster.PeerInfo{}, dfs.Errorf(dfs.Unavailable, "nobody answers")
}

func (g *fakeGroup) CheckSeat(context.Context, dfs.NodeID, string, cluster.Incarnation, string) error {
	return nil
}

func (g *fakeGroup) Join(_ context.Context, id dfs.NodeID, raftAddr string) error {
	g.members = append(g.members, cluster.Member{ID: id, RaftAddr: raftAddr})
	return nil
}

func (g *fakeGroup) UpdateAddress(_ context.Context, id dfs.NodeID, raftAddr string) error {
	g.members[g.find(id)].RaftAddr = raftAddr
	return nil
}

func (g *fakeGroup) Remove(_ context.Context, id dfs.NodeID) error {
	at := g.find(id)
	if at < 0 {
		return dfs.Errorf(dfs.NotFound, "there is no %s", id)
	}
	g.members = slices.Delete(g.members, at, at+1)
	return nil
}

func (g *fakeGroup) find(id dfs.NodeID) int {
	return slices.IndexFunc(g.members, func(m cluster.Member) bool { return m.ID == id })
}

// everybody answers where he is dialled.
type everybody struct{ contacts.Dialer }

func (everybody) Dial(context.Context, string, probe.Want) (probe.Answer, probe.Problem) {
	return probe.Answer{}, ""
}

// served is the members of a group, which are called over HTTP.
type served struct {
	*solo.Leader
	group *fakeGroup
}

func serve(t *testing.T) *served {
	t.Helper()
	s := &served{Leader: solo.New(t), group: &fakeGroup{
		members: []cluster.Member{{ID: "nn1", RaftAddr: "nn1:7000", Voter: true, Leader: true}},
		there:   map[string]cluster.PeerInfo{"nn2:7000": {ID: "nn2", Instance: instance("2")}, "other:7000": {ID: "nn3", ClusterID: "another"}},
	}}
	prober := &contacts.Prober{Options: contacts.Options{
		ID: "nn1", ClusterID: func() dfs.ClusterID { return "" }, Read: s.State.Read, Dialer: everybody{}, Logger: hclog.NewNullLogger(),
	}}
	leading := &Leadership{Contacts: contacts.NewNameNodes(t.Context(), prober, nil)}
	members := New(Config{
		ID: "nn1", Starts: 1, ClusterID: prober.ClusterID, Group: s.group, State: s.State, Logger: hclog.NewNullLogger(),
		Leading: func() *Leadership {
			if s.Duties == nil {
				return nil
			}
			return leading
		},
		Leader: func() (protocol.Target, bool) { return protocol.Target{ID: "nn1"}, true },
		URLOf:  func(id dfs.NodeID) string { return "http://" + string(id) },
	})
	s.Serve(members.Endpoints())
	return s
}

// instance is that of a meta-dir.
func instance(digit string) string { return strings.Repeat(digit, 32) }

func (s *served) members(t *testing.T) (ids []dfs.NodeID) {
	t.Helper()
	var answer protocol.LeaderReply
	s.Must(protocol.GetLeader, "/leader", nil, &answer)
	for _, member := range answer.Members {
		ids = append(ids, member.ID)
	}
	return ids
}

// TestJoinAndRemove: who is let in answers first, and what is said of it is noted. To
// remove it twice is no error.
func TestJoinAndRemove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		join := func(id dfs.NodeID, raftAddr string) dfs.Code {
			return s.Call(protocol.JoinCluster, "/cluster/join", protocol.JoinRequest{ID: id, RaftAddr: raftAddr, URL: "http://" + string(id)}, nil).Code
		}
		if code := join("nn2", "nowhere:7000"); code != dfs.Unavailable {
			t.Errorf("nobody is there: %q", code)
		}
		if code := join("nn2", "nn2:7000"); code != "" {
			t.Fatal(code)
		}
		var noted fsm.Member
		s.State.Read(func(state *fsm.State) { noted, _ = state.Member("nn2") })
		if got := s.members(t); !slices.Equal(got, []dfs.NodeID{"nn1", "nn2"}) || noted.Instance != instance("2") {
			t.Errorf("members %v, and %+v is noted", got, noted)
		}
		for range 2 {
			s.Must(protocol.RemoveMember, "/cluster/remove", protocol.MemberRequest{ID: "nn2"}, nil)
		}
		if code := s.Call(protocol.RemoveMember, "/cluster/remove", protocol.MemberRequest{ID: "nn9"}, nil).Code; code != dfs.NotFound {
			t.Errorf("one that was never there: %q", code)
		}
		if got := s.members(t); len(got) != 1 {
			t.Errorf("left are %v", got)
		}
	})
}

// TestAnnounce: a member may move, a stranger is refused, and one that was removed is
// told so.
func TestAnnounce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		announce := func(raftAddr string) dfs.Code {
			return s.Call(protocol.Announce, "/cluster/announce", protocol.AnnounceRequest{
				ID: "nn2", Instance: instance("2"), URL: "http://nn2", RaftAddr: raftAddr, Incarnation: 1, Nonce: 9,
			}, nil).Code
		}
		if code := announce("nn2:7000"); code != dfs.Conflict {
			t.Errorf("a stranger: %q", code)
		}
		s.group.members = append(s.group.members, cluster.Member{ID: "nn2", RaftAddr: "nn2:7000", Voter: true})
		if code := announce("moved:7000"); code != "" || s.group.members[1].RaftAddr != "moved:7000" {
			t.Errorf("%q: it is at %s", code, s.group.members[1].RaftAddr)
		}
		s.Must(protocol.RemoveMember, "/cluster/remove", protocol.MemberRequest{ID: "nn2"}, nil)
		if code := announce("moved:7000"); code != dfs.Forbidden {
			t.Errorf("one that was removed: %q", code)
		}
		s.Depose()
		if code := announce("moved:7000"); code != dfs.NotLeader {
			t.Errorf("to one that does not lead: %q", code)
		}
	})
}
