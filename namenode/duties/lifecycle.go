package duties

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const lifecycleBatch = 128 // versions or uploads that are looked at, and perhaps deleted, at once

// lifecycle deletes what the dfs.Lifecycle of a directory lets expire, by ordinary commands that
// bypass no lock. What is destroyed goes into the trash, so a wrong rule can be undone for a while.
type lifecycle struct {
	*group
	began time.Time
	day   time.Duration // Config.LifecycleDay
}

func (d *lifecycle) round() { d.expire(d.believed(&d.began, time.Now())) }

func (d *lifecycle) expire(now time.Time) {
	frozen := d.Freeze()
	if frozen.Level() < fsm.FacesLevel {
		return
	}
	for _, dir := range frozen.DirectoriesWith(dfs.AttrLifecycle) {
		pass := &expiryPass{dir: dir, now: now, day: d.day, timely: d.Timely()}
		d.inBatches(pass, pass.uploads)
		d.inBatches(pass, pass.objects)
	}
}

// inBatches has next judge a batch by the rules as they are then, until it says that there is no more.
func (d *lifecycle) inBatches(pass *expiryPass, next func(*fsm.State) (more bool)) {
	for more := true; more && d.ctx.Err() == nil; {
		began := time.Now()
		d.Read(func(s *fsm.State) { more = pass.begin(s) && next(s) })
		var all sync.WaitGroup // so that they share entries of the log
		for _, command := range pass.commands {
			all.Go(func() { d.Try("a lifecycle rule", command) })
		}
		all.Wait()
		d.rest(2 * time.Since(began))
	}
}

// expiryPass goes through one directory.
type expiryPass struct {
	dir    dfs.Path
	now    time.Time
	day    time.Duration
	timely bool

	rules    []dfs.LifecycleRule
	commands []fsm.Command // of this batch

	afterUpload string
	after       fsm.ObjectCursor
	key         string      // of the last version
	newer       int         // noncurrent versions of that key that came before
	marker      *fsm.Object // that is all that has come of it
}

// begin tells whether the directory still has rules.
func (p *expiryPass) begin(s *fsm.State) bool {
	entry, _ := s.Stat(p.dir) // one that is gone has no rules
	text, _ := entry.Attributes.Get(dfs.AttrLifecycle)
	p.rules, p.commands = dfs.LifecycleOf(entry.Inode, text), nil
	return len(p.rules) > 0
}

func (p *expiryPass) older(since time.Time, days uint16) bool {
	return days > 0 && p.now.Sub(since) > time.Duration(days)*p.day
}

func (p *expiryPass) uploads(s *fsm.State) bool {
	dir, _ := p.dir.Join(dfs.MultipartDir)
	if dir.IsZero() {
		return false
	}
	uploads, more, _ := s.List(dir, p.afterUpload, lifecycleBatch) // mostly there is no such directory
	for _, e := range uploads {
		p.afterUpload = e.Name
		key, isUpload := e.Attributes.Get(dfs.AttrUploadKey)
		expired := func(r dfs.LifecycleRule) bool { return r.Covers(key, 0, "") && p.older(e.MTime, r.UploadDays) }
		if path, err := dfs.ParsePath(e.Path); err == nil && isUpload && slices.ContainsFunc(p.rules, expired) {
			terms := &fsm.DeleteTerms{If: dfs.Condition{Version: e.Version}, Prune: true}
			p.commands = append(p.commands, &fsm.Delete{Path: path, Recursive: true, Terms: terms})
		}
	}
	return more
}

func (p *expiryPass) objects(s *fsm.State) bool {
	seen := 0
	next, err := s.ListObjects(p.dir, fsm.ObjectQuery{Versions: true, After: p.after}, func(o fsm.Object) bool {
		if seen++; seen <= lifecycleBatch {
			p.judge(s, &o)
		}
		return seen <= lifecycleBatch
	})
	if err != nil || next == nil {
		p.endKey()
		return false
	}
	p.after = *next
	return true
}

// expires tells whether a rule covers a version and finds it due.
func (p *expiryPass) expires(o *fsm.Object, due func(*dfs.LifecycleRule) bool) bool {
	for i := range p.rules {
		if due(&p.rules[i]) && p.rules[i].Covers(o.Name, o.Size, o.Attributes) {
			return true
		}
	}
	return false
}

func (p *expiryPass) aged(o *fsm.Object, r *dfs.LifecycleRule) bool {
	return p.older(o.MTime, r.Days) || r.Date > 0 && p.now.Unix() >= r.Date
}

func (p *expiryPass) judge(s *fsm.State, o *fsm.Object) {
	if o.Name != p.key {
		p.endKey()
	}
	p.key, p.marker = o.Name, nil
	switch {
	case o.Latest && o.Marker:
		p.marker = o
	case o.Latest:
		if !o.Directory && p.expires(o, func(r *dfs.LifecycleRule) bool { return p.aged(o, r) }) {
			p.deleteCurrent(s, o)
		}
	default:
		locked := o.Lock.Hold || o.Lock.Mode != "" && (!p.timely || o.Lock.Until > p.now.UnixMilli())
		due := func(r *dfs.LifecycleRule) bool {
			return p.older(o.Since, r.NoncurrentDays) && p.newer >= int(r.NewerNoncurrentVersions)
		}
		if !locked && p.expires(o, due) {
			p.deleteVersion(o)
		}
		if !o.Marker {
			p.newer++
		}
	}
}

// endKey deletes a marker that hides nothing.
func (p *expiryPass) endKey() {
	if m := p.marker; m != nil && p.expires(m, func(r *dfs.LifecycleRule) bool { return r.ExpiredObjectDeleteMarker || p.aged(m, r) }) {
		p.deleteVersion(m)
	}
	p.marker, p.newer = nil, 0
}

func (p *expiryPass) deleteCurrent(s *fsm.State, o *fsm.Object) {
	if s.Level() >= fsm.ObjectsLevel {
		p.commands = append(p.commands, &fsm.DeleteObject{ObjectRef: fsm.ObjectRef{Bucket: p.dir, Key: o.Name}, Match: dfs.ObjectMatch{Version: o.Version}, Trash: true})
	} else if path, err := dfs.ParsePath(strings.TrimSuffix(p.dir.String(), "/") + "/" + o.Name); err == nil {
		p.commands = append(p.commands, &fsm.Delete{Path: path, Terms: &fsm.DeleteTerms{If: dfs.Condition{Version: o.Version}, Trash: true, Prune: true}})
	}
}

func (p *expiryPass) deleteVersion(o *fsm.Object) {
	p.commands = append(p.commands, &fsm.DeleteObject{
		ObjectRef: fsm.ObjectRef{Bucket: p.dir, Key: o.Name, Version: o.VersionID}, Match: dfs.ObjectMatch{Version: o.Version},
		Release: fsm.Release{Timely: p.timely}, Trash: true, Expired: true,
	})
}
