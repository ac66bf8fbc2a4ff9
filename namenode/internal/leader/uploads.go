package leader

import (
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// firstByte is how long an upload that has stored nothing lives without a sign of life. It also applies to a
	// chunk that was handed out for a small file.
	firstByte = time.Minute
	// crowdedByte replaces firstByte once half of the limit of open uploads or promised chunks is used. An upload
	// that has stored nothing then ends after crowdedAge, even if it gives signs of life.
	crowdedByte = 25 * time.Second
	crowdedAge  = 5 * time.Minute
	// poolAge is how long a pool (see Stock) stays open after the leader has stopped handing out its chunk IDs.
	poolAge = time.Minute

	expiryTick   = 5 * time.Second
	expiryBatch  = 1024     // uploads in one entry
	expiryChunks = 16 << 10 // chunks of those uploads; a single upload may exceed it

	// movingAge is how long an upload counts as active after it began or last stored a chunk. Space is reserved for
	// at least idleWindow chunks of an active upload; see window.
	movingAge  = 10 * time.Second
	idleWindow = 4
	maxWindow  = 16       // chunks of one upload for which space is reserved
	smallChunk = 64 << 10 // bytes reserved for a chunk that was handed out for a small file
)

// UploadLife is how long an upload lives without a sign of life, which depends on
// whether it has stored anything.
func UploadLife(settings *clusterconfig.Values, stored bool) time.Duration {
	expiry := settings.Duration(clusterconfig.UploadExpiry)
	if stored {
		return expiry
	}
	return min(expiry, firstByte)
}

// uploads is the task that ends abandoned uploads and old pools. It measures running time (see doc.go) from when this
// leader first saw their last change, so a new leader gives all of them their full time.
type uploads struct {
	*group

	mu   sync.Mutex
	seen map[dfs.UploadID]*uploadActivity // guarded by mu
}

func newUploads(g *group) *uploads {
	return &uploads{group: g, seen: make(map[dfs.UploadID]*uploadActivity)}
}

// uploadActivity is what this leader has seen of an upload or a pool.
type uploadActivity struct {
	first   time.Time // when it was first seen; for a pool, when the stock last had IDs of it
	touched int64     // its last sign of life, by the state's clock
	alive   time.Time // when this leader first saw that sign of life
	stored  int       // chunks that it has stored
	moved   time.Time // when stored last changed, or else when the upload was first seen
	recent  int       // by how many chunks stored grew then
}

// record takes note of an upload as it is now. The caller holds mu.
func (o *uploads) record(u fsm.Open, now time.Time) *uploadActivity {
	known := o.seen[u.ID]
	if known == nil {
		known = &uploadActivity{first: now, touched: u.Touched, alive: now, stored: u.Stored, moved: now}
		o.seen[u.ID] = known
	}
	if u.Touched != known.touched {
		known.touched, known.alive = u.Touched, now
	}
	if u.Stored != known.stored {
		known.recent = max(0, u.Stored-known.stored)
		known.stored, known.moved = u.Stored, now
	}
	return known
}

// window returns for how many chunks of an upload space is reserved, before and behind the last one that was stored.
// An active upload (see movingAge) gets twice as many as it last stored at once, from idleWindow to maxWindow. An
// inactive upload gets one, or none if it has never stored a chunk.
func (o *uploads) window(u fsm.Open, now time.Time) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	known := o.record(u, now)
	switch moving := now.Sub(known.moved) < movingAge; {
	case u.Stored == 0 && moving:
		return idleWindow
	case u.Stored == 0:
		return 0
	case moving:
		return min(max(idleWindow, 2*known.recent), maxWindow)
	}
	return 1
}

// expired returns the uploads and pools whose time is over, and how many of them are uploads. It also forgets those
// that are no longer open. inStock tells whether IDs of a pool may still be handed out.
func (o *uploads) expired(s *fsm.State, now time.Time, life time.Duration, inStock func(dfs.UploadID) bool) (over []fsm.Open, abandoned int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	crowded := s.UploadsCrowded()
	open := make(map[dfs.UploadID]*uploadActivity)
	s.OpenUploads(func(u fsm.Open) {
		known := o.record(u, now)
		open[u.ID] = known
		if u.Pool && inStock(u.ID) {
			known.first = now // its time begins when nothing is handed out any more
		}
		if known.isOver(u, now, life, crowded) {
			over = append(over, u)
			if !u.Pool {
				abandoned++
			}
		}
	})
	o.seen = open
	return over, abandoned
}

// isOver tells whether an upload or a pool has expired; see the constants above. life is the setting upload-expiry.
func (k *uploadActivity) isOver(u fsm.Open, now time.Time, life time.Duration, crowded bool) bool {
	unresponsiveFor := now.Sub(k.alive)
	switch {
	case unresponsiveFor > life:
		return true
	case u.Pool:
		return now.Sub(k.first) > min(poolAge, life)
	case u.Stored > 0:
		return false
	case crowded:
		return unresponsiveFor > min(crowdedByte, life) || now.Sub(k.first) > crowdedAge
	}
	return unresponsiveFor > min(firstByte, life)
}

// uploadLife is how long uploads live without a keepalive. Clients pace their keepalives by the value
// that they were told, so a shorter one applies only once the longer one has passed.
type uploadLife struct {
	current time.Duration
	lowered time.Time // since when the setting is shorter; zero while it is not
}

// follow takes in the present setting, and returns the life that applies now.
func (l *uploadLife) follow(setting time.Duration, now time.Time) time.Duration {
	switch {
	case setting >= l.current:
		*l = uploadLife{current: setting}
	case l.lowered.IsZero():
		l.lowered = now
	case now.Sub(l.lowered) > l.current:
		*l = uploadLife{current: setting}
	}
	return l.current
}

// expire is one round of the task. It ends the expired uploads and pools, in batches.
func (o *uploads) expire(life time.Duration, inStock func(dfs.UploadID) bool) {
	over, abandoned := o.expired(o.Freeze(), o.running.Now(), life, inStock)
	if abandoned > 0 { // pools end as a matter of course
		o.logger.Info("aborting abandoned uploads", "count", abandoned)
	}
	for len(over) > 0 {
		var command fsm.ExpireUploads
		chunks := 0
		for len(over) > 0 && len(command.Uploads) < expiryBatch {
			next := over[0]
			chunks += next.Chunks + next.Sealed
			if chunks > expiryChunks && len(command.Uploads) > 0 {
				break // next begins another command
			}
			command.Uploads = append(command.Uploads, fsm.ExpiredUpload{Upload: next.ID, Touched: next.Touched})
			over = over[1:]
		}
		if _, ok := o.Try("expiry of uploads", &command); !ok {
			return
		}
	}
}
