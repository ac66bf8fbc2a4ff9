package duties

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	lifecycleInterval = 10 * time.Minute
	lifecycleBatch    = 128 // names that are looked at, and perhaps deleted, at once
)

// lifecycle deletes what the dfs.Lifecycle of a directory lets expire. Files go into the trash,
// so a wrong rule can be undone for a while.
type lifecycle struct {
	*group
	began time.Time
}

func (d *lifecycle) round() { d.expire(d.believed(&d.began, time.Now())) }

func (d *lifecycle) expire(now time.Time) {
	frozen := d.Freeze()
	if frozen.Level() < fsm.FacesLevel {
		return
	}
	for _, dir := range frozen.DirectoriesWith(dfs.AttrLifecycle) {
		for after, more := "", true; more && d.ctx.Err() == nil; more = after != "" {
			began := time.Now()
			var commands []*fsm.Delete
			d.Read(func(s *fsm.State) { commands, after = expired(s, dir, after, now) })
			var all sync.WaitGroup // so that they share entries of the log
			for _, command := range commands {
				all.Go(func() { d.Try("a lifecycle rule", command) })
			}
			all.Wait()
			d.rest(2 * time.Since(began))
		}
	}
}

// expired judges a batch of keys by the rules as they are now. Next is "" at the end.
func expired(s *fsm.State, dir dfs.Path, after string, now time.Time) (commands []*fsm.Delete, next string) {
	entry, _ := s.Stat(dir) // one that is gone has no rules
	text, _ := entry.Attributes.Get(dfs.AttrLifecycle)
	rules, seen := dfs.LifecycleOf(entry.Inode, text), 0
	if len(rules) == 0 {
		return nil, ""
	}
	_ = s.ListKeys(dir, "", after, false, func(e fsm.Entry) bool { // Stat has found it
		path, err := dfs.ParsePath(e.Path)
		if err == nil && slices.ContainsFunc(rules, func(r dfs.LifecycleRule) bool { return expires(r, &e, now) }) {
			terms := &fsm.DeleteTerms{If: dfs.Condition{Version: e.Version}, Trash: !e.Directory, Prune: true}
			commands = append(commands, &fsm.Delete{Path: path, Recursive: e.Directory, Terms: terms})
		}
		if seen++; seen == lifecycleBatch {
			next = e.Name
		}
		return next == ""
	})
	return commands, next
}

func expires(rule dfs.LifecycleRule, e *fsm.Entry, now time.Time) bool {
	key, days, subject := e.Name, rule.Days, !e.Directory && !e.Symlink
	if strings.HasPrefix(e.Name, dfs.MultipartDir+"/") {
		key, subject = e.Attributes.Get(dfs.AttrUploadKey)
		days = rule.UploadDays
	}
	return subject && !rule.Disabled && days > 0 && strings.HasPrefix(key, rule.Prefix) && now.Sub(e.MTime) > time.Duration(days)*24*time.Hour
}
