package harddisk

import (
	"math"
	"slices"
	"sync"
	"time"
)

const (
	// Size is the whole stroke of the head, so that a small test seeks as far as on a full disk.
	Size = 128 << 30

	revolution   = 1.0 / 120 // seconds, at 7,200 rpm
	transferRate = 200e6     // bytes a second
	trackBytes   = transferRate * revolution
	shortestSeek = 0.0008 // seconds
	longestSeek  = 0.0143
	passedOver   = 512 << 10 // bytes ahead of the head that are reached without a seek

	queueDepth  = 32       // reads among which the nearest is served
	cacheBytes  = 64 << 20 // of writes that are acknowledged before they are on the platter
	cacheWindow = 512      // cached writes among which the nearest is written
	aging       = 0.01     // seconds of seeking that a second of waiting is worth
)

// Counts is what a disk has done.
type Counts struct {
	Seeks, Flushes          int64
	ReadBytes, WrittenBytes int64
	Busy                    time.Duration // by the model, not by the clock
}

type request struct {
	offset, length int64
	arrived        float64 // by the model's clock
	done           bool
}

// model is the mechanics of a disk. It knows nothing of the data.
type model struct {
	mu      sync.Mutex
	changed sync.Cond
	timed   bool // or else requests cost nothing, and are not counted
	stopped bool
	counts  Counts

	reads, writes []*request // waiting or being served, the oldest first
	cached        int64      // bytes of the writes
	flushing      int
	head          int64   // offset
	clock         float64 // seconds for which it has been busy
}

func newModel() *model {
	m := new(model)
	m.changed.L = &m.mu
	return m
}

// setTimed switches the mechanics on or off, and returns and resets the counts.
func (m *model) setTimed(timed bool) Counts {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.awaitWrites()
	counts := m.counts
	m.timed, m.counts = timed, Counts{}
	return counts
}

func (m *model) read(offset, length int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.timed {
		return
	}
	r := &request{offset: offset, length: length, arrived: m.clock}
	m.reads = append(m.reads, r)
	m.counts.ReadBytes += length
	m.changed.Broadcast()
	for !r.done {
		m.changed.Wait()
	}
}

// write returns as soon as the cache has room.
func (m *model) write(offset, length int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.timed {
		return
	}
	for m.cached >= cacheBytes {
		m.changed.Wait()
	}
	m.writes = append(m.writes, &request{offset: offset, length: length, arrived: m.clock})
	m.cached += length
	m.counts.WrittenBytes += length
	m.changed.Broadcast()
}

func (m *model) flush() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.timed {
		m.counts.Flushes++
		m.awaitWrites()
	}
}

// awaitWrites returns when what is cached now is on the platter. It is called under the lock.
func (m *model) awaitWrites() {
	m.flushing++
	for _, w := range slices.Clone(m.writes) {
		for !w.done {
			m.changed.Wait()
		}
	}
	m.flushing--
}

// run serves requests until stop is called. It takes as long as the disk would, so that queues form.
func (m *model) run() {
	m.mu.Lock()
	defer m.mu.Unlock()
	var ahead time.Duration // of the wall clock; short sleeps are too coarse, so they are gathered
	for !m.stopped {
		queue, next := m.choose()
		if next == nil {
			m.changed.Wait()
			continue
		}
		took := m.serve(next)
		if ahead += took; ahead >= time.Millisecond {
			m.mu.Unlock()
			began := time.Now()
			time.Sleep(ahead)
			ahead = max(ahead-time.Since(began), -2*time.Millisecond)
			m.mu.Lock()
		}
		*queue = slices.DeleteFunc(*queue, func(r *request) bool { return r == next })
		if queue == &m.writes {
			m.cached -= next.length
		}
		next.done = true
		m.changed.Broadcast()
	}
}

func (m *model) stop() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stopped = true
	m.changed.Broadcast()
}

// choose returns the request that the head reaches first. Reads go before writes unless those press.
func (m *model) choose() (queue *[]*request, next *request) {
	best := math.Inf(1)
	consider := func(among *[]*request, depth int) {
		for _, r := range (*among)[:min(depth, len(*among))] {
			wait, _ := m.positioning(r)
			if score := wait - aging*(m.clock-r.arrived); score < best {
				queue, next, best = among, r, score
			}
		}
	}
	consider(&m.reads, queueDepth)
	if next == nil || m.flushing > 0 || m.cached > cacheBytes/2 {
		consider(&m.writes, cacheWindow)
	}
	return queue, next
}

// positioning returns how many seconds pass until the first byte of a request is under the head.
func (m *model) positioning(r *request) (seconds float64, seeks bool) {
	gap := r.offset - m.head
	if gap >= 0 && gap <= passedOver {
		return float64(gap) / transferRate, false
	}
	seek := shortestSeek + (longestSeek-shortestSeek)*math.Sqrt(math.Abs(float64(gap))/Size)
	passes := math.Mod(float64(r.offset), trackBytes) / transferRate // when in a revolution
	rotation := math.Mod(math.Mod(passes-m.clock-seek, revolution)+revolution, revolution)
	return seek + rotation, true
}

func (m *model) serve(r *request) time.Duration {
	seconds, seeks := m.positioning(r)
	seconds += float64(r.length) / transferRate
	if seeks {
		m.counts.Seeks++
	}
	took := time.Duration(seconds * float64(time.Second))
	m.counts.Busy += took
	m.clock += seconds
	m.head = r.offset + r.length
	return took
}
