package clusterconfig

import (
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/health"
)

func TestValuesInAGracePeriod(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	var table Table
	for _, key := range []*Key{ForgetAfter, TrashExpiry} {
		table = table.Set(key, "1h", false).Spare(key, table, now)
	}
	values := ValuesOn("a", new(health.LocalSettings), table.ResolveAll())
	if got := values.Duration(ForgetAfter); got != 7*day {
		t.Errorf("forget-after is %s at once", got)
	}
	earlier, since, until := values.Spared(TrashExpiry)
	if values.Duration(TrashExpiry) != time.Hour || time.Duration(earlier) != day || !since.Equal(now) || !until.Equal(now.Add(SparePeriod)) {
		t.Errorf("trash-expiry is %s, and was %d from %s to %s", values.Duration(TrashExpiry), earlier, since, until)
	}
	values = ValuesOn("a", new(health.LocalSettings), table.EndSparing(until).ResolveAll())
	if earlier, _, _ := values.Spared(TrashExpiry); earlier != 0 || values.Duration(ForgetAfter) != time.Hour {
		t.Errorf("afterwards: %+v", values)
	}
}

// A node of 0.11.0 may have values that Validate refuses.
func TestStoredValuesOutsideTheBoundsStillCount(t *testing.T) {
	table := report(report(nil, BackupKeep, "2000000", ""), BackupKeep, "down", "")
	if got := ValuesOn("b", new(health.LocalSettings), table.ResolveAll()).Number(BackupKeep); got != 2_000_000 {
		t.Errorf("backup-keep is %d", got)
	}
	table = report(nil, TrashExpiry, "1ms", "")
	if got := ValuesOn("b", new(health.LocalSettings), table.ResolveAll()).Duration(TrashExpiry); got != day {
		t.Errorf("trash-expiry is %s", got)
	}
}
