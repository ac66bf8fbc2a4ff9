package namenode_test

import (
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/namenode/internal/duties"
)

func TestShadowedSettings(t *testing.T) {
	outer := namenode.Config{
		HeartbeatInterval: time.Second, SuspectAfter: 7 * time.Second, DownAfter: time.Minute,
		UploadExpiry: 2 * time.Hour, ReclaimGrace: namenode.AtOnce, TrimDelay: 3 * time.Minute, NoBalance: true,
	}
	want := duties.Config{
		HeartbeatInterval: time.Second, SuspectAfter: 7 * time.Second, DownAfter: time.Minute,
		UploadExpiry: 2 * time.Hour, ReclaimGrace: namenode.AtOnce, TrimDelay: 3 * time.Minute, NoBalance: true,
	}
	inner := namenode.Config{Config: want}
	want.SetDefaults()
	for name, config := range map[string]namenode.Config{"outer": outer, "inner": inner} {
		got := config.WithDefaults()
		if got.Config != want || got.DownAfter != want.DownAfter || got.TrimDelay != want.TrimDelay || !got.NoBalance {
			t.Errorf("%s: %+v; want %+v", name, got, want)
		}
		if life := config.UploadLife(true); life != want.UploadLife(true) {
			t.Errorf("%s: an upload lives for %s", name, life)
		}
	}

	// After the defaults both are set, and whichever is changed counts.
	config := outer.WithDefaults()
	config.DownAfter, config.Config.TrimDelay, config.NoBalance = time.Hour, time.Second, false
	if got := config.WithDefaults(); got.Config.DownAfter != time.Hour || got.TrimDelay != time.Second || got.Config.NoBalance {
		t.Errorf("%+v", got)
	}
	if config.TrimDelay = -time.Second; len(config.Faults()) == 0 {
		t.Error("a negative TrimDelay is accepted")
	}
}
