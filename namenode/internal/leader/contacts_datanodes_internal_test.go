package leader

import (
	"fmt"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Strangers in crowds keep no DataNode out: those that are registered always have a
// place, and what was dialled in vain makes room for what was not.
func TestCrowdOfStrangers(t *testing.T) {
	c := newDataNodeContacts(t.Context(), &Prober{maxWaiting: 1000})
	for range cap(c.dials) {
		c.dials <- struct{}{} // all are busy
	}
	for i := range maxContacts {
		id := dfs.NodeID(fmt.Sprint("stranger", i))
		if _, err := c.tryAdmit(Claim{ID: id, URL: "http://x"}, false, false); dfs.CodeOf(err) != dfs.Unavailable {
			t.Fatalf("stranger %d: %v; want that it is being dialled", i, err)
		}
	}
	newcomer := Claim{ID: "dn1", URL: "http://dn1:9000"}
	if _, err := c.tryAdmit(newcomer, false, false); dfs.CodeOf(err) != dfs.OverLimit || len(c.nodes) > maxContacts {
		t.Fatalf("one too many: %v, %d contacts", err, len(c.nodes))
	}
	if _, err := c.tryAdmit(Claim{ID: "registered", URL: "http://dn2:9000"}, true, true); err != nil {
		t.Errorf("one that is registered and up: %v", err)
	}
	if _, err := c.tryAdmit(Claim{ID: "back", URL: "http://dn3:9000"}, true, false); dfs.CodeOf(err) != dfs.Unavailable {
		t.Errorf("one that is registered and was down: %v", err)
	}
	for _, k := range c.nodes {
		k.rejection, k.tried = fmt.Errorf("nobody answers"), time.Now()
	}
	if _, err := c.tryAdmit(newcomer, false, false); dfs.CodeOf(err) != dfs.Unavailable || len(c.nodes) > maxContacts {
		t.Errorf("when others were dialled in vain: %v, %d contacts", err, len(c.nodes))
	}
	for _, id := range []dfs.NodeID{"registered", "back"} {
		if c.nodes[id] == nil {
			t.Errorf("%s had to make room", id)
		}
	}
}
