package storage

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
)

// Garbage is dated by log index, which costs nothing extra for each chunk. To tell its age, the
// chunk map also remembers at what time the log stood where, for the last GarbageHold.

const (
	// GarbageHold is for how long garbage is held back for a namespace backup that is not the newest.
	GarbageHold = 24 * time.Hour
	// ageStep is the precision of the ages, so garbage may be held back this much longer than GarbageHold.
	ageStep = 15 * time.Minute
)

// ageMark says that the garbage from a log index on, up to the next mark, arose within ageStep of a time.
type ageMark struct {
	index uint64
	clock int64
}

// follows tells whether m may come after previous in the list of marks.
func (m ageMark) follows(previous ageMark) bool {
	return m.index >= previous.index && m.clock > previous.clock
}

// young tells whether some of the mark's garbage may still be younger than GarbageHold at a clock.
func (m ageMark) young(clock int64) bool {
	return clock-m.clock < (GarbageHold + ageStep).Milliseconds()
}

// recordGarbage is called when a chunk becomes garbage. It adds an ageMark unless the last one is less than
// ageStep old, and then drops the marks that have expired.
func (l *ChunkMap) recordGarbage(now Moment) {
	if !now.DatesGarbage {
		return
	}
	if last := len(l.ages) - 1; last >= 0 && now.Clock-l.ages[last].clock < ageStep.Milliseconds() {
		return
	}
	young := slices.DeleteFunc(slices.Clone(l.ages), func(m ageMark) bool { return !m.young(now.Clock) })
	l.ages = append(young, ageMark{now.Index, now.Clock})
}

// RestartGarbageAges dates all garbage and all backups now. Call it when their dates are unknown or wrong.
func (l *ChunkMap) RestartGarbageAges(now Moment) {
	l.backups.restartMarks(now)
	l.ages = nil
	if l.Garbage.Len() > 0 {
		l.ages = []ageMark{{index: 1, clock: now.Clock}} // covers the whole log
	}
}

// YoungGarbage returns the log index from which on garbage is younger than GarbageHold at a time,
// and math.MaxUint64 if none is.
func (r Reader) YoungGarbage(now time.Time) uint64 {
	for _, m := range r.chunkMap.ages {
		if m.young(now.UnixMilli()) {
			return m.index
		}
	}
	return math.MaxUint64
}

// CodeGarbageAges writes or reads the age marks, which are a section of files.json from level 9 on.
func (l *ChunkMap) CodeGarbageAges(x *document.Coder) {
	document.Records(x, "garbage_ages", func(yield func(*ageMark) bool) {
		for _, m := range l.ages {
			if !yield(&m) {
				return
			}
		}
	}, func(m *ageMark, x *document.Coder) {
		for x.Fields() {
			document.Number(x, "index", &m.index, math.MaxUint64)
			document.Int(x, "since_ms", &m.clock)
		}
	}, func(m *ageMark) error {
		inOrder := len(l.ages) == 0 || m.follows(l.ages[len(l.ages)-1])
		if m.index == 0 || !inOrder {
			return errors.New("it is not in order")
		}
		l.ages = append(l.ages, *m)
		return nil
	})
}
