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
	demandGap       = time.Second // a longer pause between two operations ends the run
	// A subtree that was refused is asked for again after these times. They can be short: a refusal costs no log entry.
	readRefusedFor, writeRefusedFor = time.Second, 10 * time.Second
)

// scope is the extent and the kind of a delegation, whether requested or held.
type scope struct {
	top   string // the root of the subtree
	write bool
}

// covers tells whether a delegation for s serves all that a delegation for other would.
func (s scope) covers(other scope) bool { return within(other.top, s.top) && (s.write || !other.write) }

// demand is the latest run of operations that no delegation covered. Its scope is for their common ancestor.
type demand struct {
	scope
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

// holds tells whether a delegation in use already covers a scope. The caller holds mu.
func (d *Delegator) holds(want scope) bool {
	return slices.ContainsFunc(d.held, func(g *delegation) bool { return !g.retiring && g.covers(want) })
}

// record notes a read or a write at a location. It keeps the delegation there from becoming idle, and adds to the
// listing budget. After Config.AskAfter operations in a row that no delegation covers, it has Run ask for one.
func (d *Delegator) record(at inodes.Location, write bool) {
	if !d.config.Writeback { // a read delegation is all that the mount takes
		write = false
	}
	now := time.Now()
	dir := at.Path
	if at.Name != "" {
		dir = path.Dir(dir)
	}
	if d.config.Off || !at.Attached || at.InSnapshot() || !path.IsAbs(dir) {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.worked.add(dir, write)
	d.listBudget = min(d.listBudget+listBudgetPerCall, maxListBudget)
	for _, g := range d.held {
		if within(dir, g.top) {
			g.used = now
		}
	}
	if d.holds(scope{dir, write}) {
		return
	}
	run := &d.demand
	if run.count == 0 || now.Sub(run.latest) > demandGap {
		*run = demand{began: now}
	}
	// The first half of a run often only leads to where the work is, so the common ancestor is that of the second half.
	if run.count <= d.config.AskAfter/2 {
		run.top = dir
	}
	run.top = commonAncestor(run.top, dir)
	if write {
		run.write = true
	}
	run.dir, run.latest = dir, now
	run.count++
	if run.count == d.config.AskAfter {
		select {
		case d.demands <- *run:
		default: // Run has yet to take the previous demand
		}
		run.count = 0
	}
}

// choices returns what to ask for, the best first. It drops the candidates that are held already, and those wider than
// the demand's last directory unless the workArea justifies them.
func (d *Delegator) choices(run demand) []scope {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(d.candidates(run), func(want scope) bool {
		tooWide := want.top != run.dir && !d.worked.justifies(want)
		return tooWide || d.holds(want)
	})
}

// candidates lists the delegations that would serve a demand, the best first:
//   - each recently used delegation, widened: with /a/b held and a demand in /a/c, that is /a;
//   - the common ancestor of the demand's directories, and then its last directory;
//   - the same two for reading only.
//
// If a new delegation would displace one that is in use, the list ends after the first item. It ends after the second
// if the demand is for writing and the delegation in use is only for reading. The caller holds mu.
func (d *Delegator) candidates(run demand) (all []scope) {
	if d.paused() || d.holds(run.scope) {
		return nil
	}
	for _, g := range d.held {
		if !g.retiring && time.Since(g.used) < demandGap {
			all = append(all, scope{commonAncestor(g.top, run.top), g.write || run.write})
		}
	}
	if g := d.displaced(); g != nil {
		// Keep a delegation that is in use. Otherwise a reader who goes from directory to directory would cost two log
		// entries in each, for a grant and a return.
		usedDuringRun := g.used.After(run.began)
		// With Writeback, use before the run does not count. Such a mount holds a single delegation, which has nearly
		// always just been used when the work moves on to another subtree.
		usedRecently := !d.config.Writeback && time.Since(g.used) < demandGap
		switch inUse := usedDuringRun || usedRecently; {
		case inUse && run.write && !g.write: // the exception: a write delegation may displace a read delegation
			return append(all, run.scope, scope{run.dir, true})
		case inUse: // only widen what is held
			return all
		}
	}
	return append(all, run.scope, scope{run.dir, run.write}, scope{run.top, false}, scope{run.dir, false})
}

// Run asks for delegations until the mount ends.
func (d *Delegator) Run() {
	refused := make(map[scope]time.Time) // until when each is not asked for again
	for {
		select {
		case <-d.life.Done():
			return
		case run := <-d.demands:
			maps.DeleteFunc(refused, func(_ scope, until time.Time) bool { return !time.Now().Before(until) })
			if !d.askForOne(d.choices(run), refused) {
				_ = dfs.Sleep(d.life, demandGap) // back off, since every request has failed
			}
		}
	}
}

// askForOne requests the choices in order until one is granted. It skips those in refused, and adds new refusals
// there. It returns true if a request was granted or there was nothing to request, and false if Run should back off.
func (d *Delegator) askForOne(choices []scope, refused map[scope]time.Time) bool {
	requested := false
	for _, want := range choices {
		if _, wasRefused := refused[want]; wasRefused {
			continue
		}
		requested = true
		err := d.ask(want)
		if err == nil {
			return true
		}
		d.config.Log.Debug("a delegation was not granted", "path", want.top, "write", want.write, "error", err)
		if Unanswered(err) || errors.Is(err, client.ErrConflict) { // no other choice would fare better
			break
		}
		refused[want] = time.Now().Add(readRefusedFor)
		if want.write {
			refused[want] = time.Now().Add(writeRefusedFor)
		}
	}
	return !requested
}
