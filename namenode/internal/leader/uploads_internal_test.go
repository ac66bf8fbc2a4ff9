package leader

import (
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/fsmtest"
)

func TestAShorterUploadExpiryWaitsForTheLongerOne(t *testing.T) {
	life, began := uploadLife{current: time.Hour}, time.Now()
	for _, step := range []struct{ at, setting, want time.Duration }{
		{0, 5 * time.Minute, time.Hour}, {59 * time.Minute, 5 * time.Minute, time.Hour},
		{61 * time.Minute, 5 * time.Minute, 5 * time.Minute}, {62 * time.Minute, 2 * time.Hour, 2 * time.Hour},
	} {
		if got := life.follow(step.setting, began.Add(step.at)); got != step.want {
			t.Errorf("after %s: %s; want %s", step.at, got, step.want)
		}
	}
}

// What begins uploads and stores nothing lives for seconds, whoever leads.
func TestWhenUploadsEnd(t *testing.T) {
	const life = time.Hour
	begun := time.Now()
	type step struct {
		at   time.Duration
		open fsm.Open
	}
	for _, test := range []struct {
		name    string
		crowded bool
		steps   []step
		want    time.Duration // after the last step it is over, and not before
	}{
		{"nothing was stored", false, []step{{0, fsm.Open{Touched: 1, Chunks: 5}}}, firstByte},
		{"nothing was stored, with signs of life", false, []step{{0, fsm.Open{Touched: 1}}, {20 * time.Second, fsm.Open{Touched: 2}}}, firstByte},
		{"seen again", false, []step{{0, fsm.Open{Touched: 1}}, {20 * time.Second, fsm.Open{Touched: 1}}}, firstByte - 20*time.Second},
		{"one is stored", false, []step{{0, fsm.Open{Touched: 1, Chunks: 5, Stored: 1}}}, life},
		{"crowded", true, []step{{0, fsm.Open{Touched: 1, Chunks: 5}}}, crowdedByte},
		{"crowded, with signs of life", true, []step{{0, fsm.Open{Touched: 1}}, {crowdedAge - time.Second, fsm.Open{Touched: 2}}}, time.Second},
		{"crowded and stored", true, []step{{0, fsm.Open{Touched: 1, Chunks: 5, Stored: 5}}}, life},
		{"a pool", false, []step{{0, fsm.Open{Touched: 1, Pool: true}}}, poolAge},
	} {
		o := newUploads(nil)
		var known *uploadActivity
		var last step
		for _, last = range test.steps {
			known = o.record(last.open, begun.Add(last.at))
		}
		over := begun.Add(last.at + test.want)
		if known.isOver(last.open, over, life, test.crowded) {
			t.Errorf("%s: it is over at %s", test.name, test.want)
		}
		if !known.isOver(last.open, over.Add(time.Millisecond), life, test.crowded) {
			t.Errorf("%s: it is not over after %s", test.name, test.want)
		}
		if !known.isOver(last.open, over, time.Millisecond, test.crowded) {
			t.Errorf("%s: it lives longer than uploads may", test.name)
		}
	}
}

// Room is kept for as many chunks as an upload has lately been seen to store.
func TestWindowFollowsWhatIsStored(t *testing.T) {
	o := newUploads(nil)
	now := time.Now()
	for i, step := range []struct {
		after  time.Duration
		stored int
		want   int
	}{
		{0, 0, idleWindow},
		{movingAge, 0, 0}, // it only says that it will send
		{time.Second, 1, idleWindow},
		{time.Second, 4, 6},
		{time.Second, 4, 6},
		{time.Second, 100, maxWindow},
		{movingAge, 100, 1},
		{time.Minute, 101, idleWindow},
	} {
		now = now.Add(step.after)
		if got := o.window(fsm.Open{ID: 1, Chunks: 1000, Stored: step.stored}, now); got != step.want {
			t.Errorf("step %d: room is kept for %d chunks; want %d", i, got, step.want)
		}
	}
}

// Whatever others say that they will send, there is room for the next.
func TestKeptRoom(t *testing.T) {
	for _, test := range []struct{ moving, idle, free, want int64 }{
		{0, 0, 1000, 0},
		{100, 100, 1000, 200},
		{0, 1 << 40, 1000, 250},
		{100, 1 << 40, 1000, 350},
		{1 << 40, 1 << 40, 1000, 750},
		{10, 10, 0, 0},
	} {
		if got := (flight{test.moving, test.idle}).reserved(test.free, 0); got != test.want {
			t.Errorf("%+v: %d", test, got)
		}
		if got := (flight{test.moving, test.idle}).reserved(test.free+5000, 5000); got != test.want+5000 {
			t.Errorf("%+v beside copies: %d", test, got)
		}
	}
	if got := (flight{}).with(true, 3).with(false, 5).with(true, 7); got != (flight{10, 5}) {
		t.Errorf("%+v", got)
	}
}

// Uploads that end together end in entries of bounded work: see expiryChunks.
func TestExpiredUploads(t *testing.T) {
	o := newUploads(nil)
	m := fsmtest.New(t)
	m.Time = time.UnixMilli(1_900_000_000_000)
	m.Register("dn1")
	m.Apply(&fsm.BeginUpload{Path: pathOf("/a"), Replication: 1, ChunkSize: dfs.MinChunkSize, Targets: [][]fsm.NodeNum{{1}}})
	m.Apply(&fsm.ReserveChunks{Count: 7})
	m.Apply(&fsm.ReserveChunks{Count: 5})
	inStock := func(id dfs.UploadID) bool { return id == 3 }
	look := func(at time.Duration) (ids []dfs.UploadID) {
		over, _ := o.expired(m.Freeze(), m.Time.Add(at), time.Hour, inStock)
		for _, u := range over {
			ids = append(ids, u.ID)
		}
		return ids
	}
	for _, step := range []struct {
		at   time.Duration
		want int
	}{{0, 0}, {firstByte, 0}, {firstByte + 1, 2}, {30 * time.Minute, 2}} {
		if got := look(step.at); len(got) != step.want {
			t.Errorf("after %s: %v; want %d", step.at, got, step.want)
		}
	}
	inStock = func(dfs.UploadID) bool { return false } // the last chunk was just handed out
	if got := look(30*time.Minute + poolAge); len(got) != 2 {
		t.Errorf("a pool ends with its last chunk: %v", got)
	}
	if got := look(30*time.Minute + poolAge + 1); len(got) != 3 {
		t.Errorf("a pool goes on: %v", got)
	}
}
