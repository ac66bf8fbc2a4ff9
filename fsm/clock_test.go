package fsm

import (
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestSetClockShortensNoRetention(t *testing.T) {
	m, index, now := New(nil), uint64(0), epoch
	apply := func(c Command) error {
		index++
		_, err := m.Apply(index, Encode(c, "", now))
		return err
	}
	must := func(c Command) {
		t.Helper()
		if err := apply(c); err != nil {
			t.Fatalf("%T: %v", c, err)
		}
	}
	bucket := path(t, "/b")
	must(&RaiseLevel{Level: dfs.ClockLevel, Needs: "x"})
	must(&Mkdir{Path: bucket})
	must(&SetBucket{bucket, dfs.BucketConfig{Versioning: dfs.VersioningEnabled, ObjectLock: true, Default: dfs.DefaultRetention{Mode: dfs.Compliance, Days: 1}}})

	now = epoch.AddDate(0, 0, 5)
	put := &PutFile{Path: path(t, "/b/f"), Replication: 1, ChunkSize: testChunkSize}
	must(put)
	if state := m.Freeze(); !state.Clock().Equal(now) {
		t.Errorf("the clock says %s", state.Clock())
	}
	var version dfs.VersionID
	if _, err := m.Freeze().ListObjects(bucket, ObjectQuery{Versions: true}, func(o Object) bool { version = o.VersionID; return true }); err != nil {
		t.Fatal(err)
	}

	now = epoch
	must(&SetClock{})
	if state := m.Freeze(); !state.Clock().Equal(epoch) || !state.ClockSetAt().Equal(epoch) {
		t.Errorf("the clock says %s, and was set at %s", state.Clock(), state.ClockSetAt())
	}
	destroy := &DeleteObject{ObjectRef: ObjectRef{bucket, "f", version}, Timely: true}
	now = epoch.AddDate(0, 0, 6).Add(-time.Millisecond)
	if err := apply(destroy); dfs.CodeOf(err) != dfs.Retained {
		t.Errorf("before the end of the retention: %v", err)
	}
	now = now.Add(time.Millisecond)
	must(destroy)
}
