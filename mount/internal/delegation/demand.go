//go:build linux

package delegation

import (
	"errors"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

const (
	defaultAskAfter = 8           // operations in a row that no delegation covers
	demandGap       = time.Second // after which operations are not in a row any more
	// A subtree that was refused is asked for again after these times. A rejection costs no log entry.
	readRefusedFor, writeRefusedFor = time.Second, 10 * time.Second
)

// wish is a delegation to ask for.
type wish struct {
	top   string // the root of the subtree
	write bool
}

func (w wish) covers(other wish) bool { return within(other.top, w.top) && (w.write || !other.write) }

// demand is the latest run of operations that no delegation covered. Its wish is for their common ancestor.
type demand struct {
	wish
	count         int       // operations in the run; 0 if none has begun
	dir           string    // the directory of the last operation
	began, latest time.Time // of the first and the last operation
}

func commonAncestor(a, b string) string {
	for !within(b, a) {
		a = path.Dir(a)
	}
	return a
}

// holds tells whether a delegation in use already covers a wish. The caller holds mu.
func (d *Delegator) holds(w wish) bool {
	return slices.ContainsFunc(d.held, func(g *delegation) bool { return !g.retiring && g.covers(w) })
}

// record counts an operation that a delegation would make faster. After Config.AskAfter such operations in a row, it
// has Run ask for a delegation.
func (d *Delegator) record(at inodes.Location, write bool) {
	write = write && d.config.Writeback
	dir, now := at.Path, time.Now()
	if at.Name != "" {
		dir = path.Dir(dir)
	}
	if d.config.Off || !at.Attached || at.InSnapshot() || !path.IsAbs(dir) {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.worked.add(dir, write)
	d.listable = min(d.listable+listablePerCall, maxListable)
	for _, g := range d.held {
		if within(dir, g.top) {
			g.used = now
		}
	}
	if d.holds(wish{dir, write}) {
		return
	}
	m := &d.demand
	if m.count == 0 || now.Sub(m.latest) > demandGap {
		*m = demand{began: now}
	}
	if m.count <= d.config.AskAfter/2 { // the first ones often lead to where the work is
		m.top = dir
	}
	m.top, m.write, m.dir, m.latest = commonAncestor(m.top, dir), m.write || write, dir, now
	m.count++
	if m.count == d.config.AskAfter {
		select {
		case d.wishes <- *m:
		default: // Run has yet to take the previous demand
		}
		m.count = 0
	}
}

// choices returns what to ask for, the best first. It drops the candidates that are held already, and those wider than
// the demand's last directory unless the workArea justifies them.
func (d *Delegator) choices(m demand) []wish {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(d.candidates(m), func(w wish) bool { return w.top != m.dir && !d.worked.justifies(w) || d.holds(w) })
}

// candidates lists the delegations that would serve a demand, the best first. It begins by widening each recently
// used delegation: with /a/b held and a demand in /a/c, the first candidate is /a. The demand's own directories
// follow, unless they would displace a delegation that is in use; only a write demand may displace a read delegation
// then. The caller holds mu.
func (d *Delegator) candidates(m demand) (all []wish) {
	if d.suspended > 0 || time.Since(d.doubted) < doubtFor || d.holds(m.wish) {
		return nil
	}
	for _, g := range d.held {
		if !g.retiring && time.Since(g.used) < demandGap {
			all = append(all, wish{commonAncestor(g.top, m.top), g.write || m.write})
		}
	}
	if g := d.displaced(); g != nil {
		// A reader who goes from directory to directory would cost two log entries for each.
		inUse := g.used.After(m.began) || !d.config.Writeback && time.Since(g.used) < demandGap
		switch {
		case inUse && m.write && !g.write: // a writer displaces a reader
			return append(all, m.wish, wish{m.dir, true})
		case inUse: // only widen what is held
			return all
		}
	}
	return append(all, m.wish, wish{m.dir, m.write}, wish{m.top, false}, wish{m.dir, false})
}

// Run asks for delegations until the mount ends.
func (d *Delegator) Run() {
	refused := make(map[wish]time.Time) // until when
	for {
		select {
		case <-d.life.Done():
			return
		case m := <-d.wishes:
			maps.DeleteFunc(refused, func(_ wish, until time.Time) bool { return !time.Now().Before(until) })
			if !d.askForOne(d.choices(m), refused) {
				_ = dfs.Sleep(d.life, demandGap)
			}
		}
	}
}

// askForOne requests the choices in order until one is granted. It skips those in refused, and adds new refusals
// there. It returns false if it made a request and nothing was granted.
func (d *Delegator) askForOne(choices []wish, refused map[wish]time.Time) bool {
	requested := false
	for _, w := range choices {
		if _, waits := refused[w]; waits {
			continue
		}
		requested = true
		err := d.ask(w)
		if err == nil {
			return true
		}
		d.config.Log.Debug("a delegation was not granted", "path", w.top, "write", w.write, "error", err)
		if Unanswered(err) || errors.Is(err, client.ErrConflict) { // no other choice would fare better
			break
		}
		refused[w] = time.Now().Add(readRefusedFor)
		if w.write {
			refused[w] = time.Now().Add(writeRefusedFor)
		}
	}
	return !requested
}
