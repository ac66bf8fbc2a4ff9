package contacts

import (
	"testing"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// TestReasonLastsAsLongAsTheStateSays: a heartbeat is heard before the log has its report,
// and uploads are refused until it has.
func TestReasonLastsAsLongAsTheStateSays(t *testing.T) {
	c := NewDataNodes(t.Context(), newFakeNet(t, "dn1").prober())
	c.nodes["dn1"] = &contact{}
	c.Heard(&protocol.HeartbeatRequest{ID: "dn1", Unwritable: true, Reason: "full"})
	c.Heard(&protocol.HeartbeatRequest{ID: "dn1"})
	for writable, want := range map[bool]string{false: "full", true: ""} {
		node := health.DataNode{ID: "dn1", Writable: writable}
		if c.Describe(&node); node.Reason != want {
			t.Errorf("writable in the state: %t; the reason is %q, want %q", writable, node.Reason, want)
		}
	}
}
