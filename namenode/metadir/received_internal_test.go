package metadir

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestAReceivedSnapshotIsParsedOnceAndABadOneChangesNothing(t *testing.T) {
	snapshotOf := func(m *fsm.Machine) []byte {
		var stream bytes.Buffer
		if err := m.Freeze().WriteSnapshot(&stream); err != nil {
			t.Fatal(err)
		}
		return stream.Bytes()
	}
	sent, other := machineWith(t, "/"+strings.Repeat("s", 200)), machineWith(t, "/other")
	good := snapshotOf(sent)
	damaged := bytes.Clone(good)
	damaged[len(damaged)-1] ^= 1
	if len(good) <= headBytes {
		t.Fatalf("a snapshot of %d bytes is all head", len(good))
	}
	for name, c := range map[string]struct {
		verified, stored []byte
		cluster          dfs.ClusterID
		refused          dfs.Code
		applies          bool // an entry comes between
		want             *fsm.Machine
		reused           bool
	}{
		"the usual":            {verified: good, stored: good, want: sent, reused: true},
		"another is stored":    {verified: good, stored: snapshotOf(other), want: other},
		"dropped by Raft":      {verified: good, applies: true, stored: good, want: sent},
		"damaged as it came":   {verified: damaged, refused: dfs.Corrupt},
		"of another cluster":   {verified: good, cluster: "f", refused: dfs.WrongCluster},
		"damaged as it stayed": {verified: good, stored: damaged},
	} {
		t.Run(name, func(t *testing.T) {
			s := &StateMachine{Machine: machineWith(t, "/before"), OnState: func(dfs.ClusterID, uint64) {}}
			before := contentOf(t, s.Machine)
			err := s.Verify(bytes.NewReader(c.verified), c.cluster, func() {})
			kept := s.received.Load()
			if (err == nil) != (c.refused == "") || err != nil && (dfs.CodeOf(err) != c.refused || kept != nil) || contentOf(t, s.Machine) != before {
				t.Fatalf("Verify returns %v, or has changed the state", err)
			}
			if err != nil {
				return
			}
			if c.applies {
				s.Apply(&raft.Log{Index: 100, Data: fsm.Encode(&fsm.InitCluster{ClusterID: sent.Freeze().ClusterID()}, "", sent.Freeze().Clock())})
			}
			err = s.Restore(io.NopCloser(bytes.NewReader(c.stored)))
			want := before
			if c.want != nil {
				want = contentOf(t, c.want)
			}
			if (err == nil) != (c.want != nil) || contentOf(t, s.Machine) != want {
				t.Errorf("Restore returns %v, or leaves the wrong state", err)
			}
			s.Machine.Read(func(state *fsm.State) {
				if reused := state == kept.state; reused != c.reused || s.received.Load() != nil {
					t.Errorf("the verified state is in use: %t, and still kept: %t", reused, s.received.Load() != nil)
				}
			})
		})
	}
}
