package gateways

import (
	"testing"
	"time"
)

func TestHistoryBites(t *testing.T) {
	for _, test := range []struct {
		acknowledged bool
		reads        []string
		good         bool
	}{
		{true, []string{"new"}, true}, {true, []string{"old"}, false}, {true, []string{"half"}, false},
		{false, []string{"old", "new"}, true}, {false, []string{"old"}, true}, {false, []string{"new", "old"}, false},
	} {
		var h History
		h.Wrote("k", "old", time.Now(), true)
		h.Wrote("k", "new", time.Now(), test.acknowledged)
		for _, value := range test.reads {
			h.Read("k", value, time.Now())
		}
		if err := h.Check(); (err == nil) != test.good {
			t.Errorf("%+v: %v", test, err)
		}
	}
}
