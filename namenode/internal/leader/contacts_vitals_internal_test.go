package leader

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// TestReasonLastsAsLongAsTheStateSays: a heartbeat is heard before the log has its report,
// and uploads are refused until it has.
func TestReasonLastsAsLongAsTheStateSays(t *testing.T) {
	c := newDataNodeContacts(t.Context(), newFakeNet(t, "dn1").prober())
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

func TestWhatAServerSaysIsCleaned(t *testing.T) {
	c := newDataNodeContacts(t.Context(), newFakeNet(t, "dn1").prober())
	c.nodes["dn1"] = &contact{}
	soon := time.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC)
	c.Heard(&protocol.HeartbeatRequest{ID: "dn1", Vitals: &health.Vitals{Disks: make([]health.Disk, 1), Server: &health.Server{
		NameNode: "two words", Dir: "/a\nb",
		Settings: &health.LocalSettings{Values: []health.SettingValue{{Key: "trash-expiry", Value: "120d"}, {Key: "unknown", Value: "1"}, {Key: "s3-region", Value: "a\nb"}}},
		Gateways: []health.Gateway{
			{Protocol: "s3", URL: "https://one:9100"},
			{Protocol: "gopher", URL: "https://one:70"},
			{Protocol: "sftp", URL: "javascript:x", Problem: strings.Repeat("x", 2*maxSentence)},
		},
		Certificates: []health.Certificate{{File: "/soon", NotAfter: soon, Managed: true}, {File: "/none"}, {File: "/never", NotAfter: soon.AddDate(7969, 0, 0)}},
	}}})
	want := &health.Server{
		Dir:          `/a\nb`,
		Settings:     &health.LocalSettings{Values: []health.SettingValue{{Key: "trash-expiry", Value: "120d"}}},
		Gateways:     []health.Gateway{{Protocol: "s3", URL: "https://one:9100"}, {Protocol: "sftp", Problem: strings.Repeat("x", maxSentence)}},
		Certificates: []health.Certificate{{File: "/soon", NotAfter: soon, Managed: true}, {File: "/never", NotAfter: time.Date(maxYear, 1, 1, 0, 0, 0, 0, time.UTC)}},
	}
	node := health.DataNode{ID: "dn1"}
	c.Describe(&node)
	if !reflect.DeepEqual(node.Server, want) {
		t.Errorf("got  %+v\nwant %+v", node.Server, want)
	}
}
