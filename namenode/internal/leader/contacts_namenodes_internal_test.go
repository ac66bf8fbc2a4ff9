package leader

import (
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/cluster"
)

type threePeers struct{ Peers }

func (threePeers) Members() ([]cluster.Member, error) {
	return []cluster.Member{{ID: "nn1", Voter: true}, {ID: "nn2", Voter: true}, {ID: "nn3", Voter: true}, {ID: "joining"}}, nil
}

func TestAMajorityConfirmsTheClock(t *testing.T) {
	f := newNameNodeContacts(t.Context(), newFakeNet(t).prober(), threePeers{})
	for seen, want := range map[nameNodeContact]bool{
		{}:                                 false,
		{reached: true, skew: time.Second}: true,
		{reached: true, skew: -time.Hour}:  false,
	} {
		if f.known["nn2"] = seen; f.ClockConfirmed() != want {
			t.Errorf("confirmed by %+v: %t", seen, !want)
		}
	}
}
