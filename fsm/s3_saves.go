package fsm

import (
	"cmp"
	"time"

	"github.com/dfs-go/dfs-go/fsm/event"
	"github.com/dfs-go/dfs-go/fsm/internal/openfiles"
	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// S3 stores an object in one step. A file system saves a file in many: it makes or empties it, writes,
// closes, and then sets owner and times. This file makes one object of those steps.

// Unfinished marks a command after which its file is still open for writing. Such a command makes no S3 event. If it
// leaves the file empty, the file gets no default retention, so that its content can still replace it. FinishSave
// later makes the event, and sets the retention.
type Unfinished struct{}

func codeUnfinished(x *codec.Coder, u **Unfinished) {
	codec.Tail(x, dfs.SavesLevel, u, func(*codec.Coder, *Unfinished) {})
}

func (u *Unfinished) level() uint64 {
	if u == nil {
		return MinLevel
	}
	return dfs.SavesLevel
}

// mayFinish tells whether the caller could go on to edit a new file at a path. That takes the right to write, or
// policies that allow both getting and putting the object.
func (v View) mayFinish(path dfs.Path) bool {
	allows := func(action string) bool { return v.Allows(v.requestAt(action, dfs.RightWrite, path, nil)) }
	return v.May(dfs.RightWrite, path) || (allows(iam.GetObject) && allows(iam.PutObject))
}

// makePlaceholder applies the PutFile of an Unfinished MakeNode. A placeholder is the empty version that stands for a
// file until its content comes.
func (tx *transaction) makePlaceholder(c *PutFile) error {
	if err := checkFile(c.Path, c.Replication, c.ChunkSize); err != nil {
		return err
	}
	d, err := tx.destination(c.Path, false, c.Conditions)
	if err != nil {
		return err
	}
	if err := tx.draft(&d, payload{replication: c.Replication, chunkSize: c.ChunkSize}); err != nil {
		return err
	}
	d.unfinished = true
	made := tx.publish(&d, nil)
	tx.tree.ReleasePlaceholder(tx.tree.Child(made.Parent, c.Path.Name())) // takes the default retention off
	return nil
}

// FinishSave says that a file is whole after Unfinished commands.
type FinishSave struct{ Target }

func (c *FinishSave) code(x *codec.Coder) { c.Target.code(x) }

func (c *FinishSave) permit(v View) error { return v.Permit(&Write{Target: c.Target}) }

func (c *FinishSave) apply(tx *transaction) (Result, error) {
	file, path, err := tx.present(c.Target)
	if err != nil || path.IsZero() {
		return Result{}, err
	}
	if err := file.CheckFile(path); err != nil {
		return Result{}, err
	}
	tx.tree.RetainPlaceholder(file, tx.clock) // a file that has stayed empty gets its default retention now
	tx.notifyCreated(path)
	for _, p := range tx.open.PinsOf(file.ID) { // the event covers the writes of every session so far
		tx.recordSaving(p.Session, file.ID, false)
	}
	return Result{}, nil
}

// recordSaving notes in a session's pin whether the session still owes a FinishSave for the file.
func (tx *transaction) recordSaving(session, inode uint64, saving bool) {
	tx.markPin(session, inode, func(p *openfiles.Pin) { p.Saving = saving })
}

// finishAbandonedSave is FinishSave for a session that ends without one, as when its mount has died.
func (tx *transaction) finishAbandonedSave(l *lease.Lease, inode uint64) {
	p, _ := tx.open.PinOf(l.Token, inode)
	if !p.Saving {
		return
	}
	// Act as the session's key, if that is still valid, so that the event names the writer.
	caller := tx.acting
	if writer, err := tx.viewOf(l); err == nil {
		tx.acting = writer
	}
	finish := &FinishSave{Target{Path: cmp.Or(p.Path, dfs.Root), Inode: inode}}
	_, _ = finish.apply(tx) // it fails only if the file is no object any more, and then nothing is owed
	tx.acting = caller
}

// AwaitsFinish tells whether a FinishSave by the caller would have an effect.
func (v View) AwaitsFinish(t Target) bool {
	found, path, err := v.find(dfs.RightWrite, t)
	if err != nil || path.IsZero() {
		return false
	}
	if v.state.hasRules(path) || v.hasListener(iam.ObjectPut, path) { // somebody may want the event
		return true
	}
	return found.Size == 0 && v.state.tree.RetainsByDefault(found.Inode) // an empty file awaits its default retention
}

// outdatedAttributes returns the names of the attributes that a file loses when it is edited in place.
func (tx *transaction) outdatedAttributes(file *tree.Inode) []string {
	names := file.Attributes().OfContent()
	if tx.level >= dfs.SavesLevel {
		names = append(names, file.Attributes().OfUpload()...)
	}
	return names
}

// saveGrace is how long after a mount has written a version its owner, mode and times still belong to that save.
const saveGrace = time.Minute

// changeAttributes is chmod, chown, utimes and setxattr for a mount. A locked version normally refuses them. But a
// bucket's default retention locks a file before a tool like rsync has made those calls. So in such a bucket, they
// change the locked version within saveGrace of its write, and after that they make a new version.
func (tx *transaction) changeAttributes(old *tree.Inode, next dfs.Attributes, path dfs.Path) error {
	changed := *old
	changed.Implicit = false
	changed.SetAttributes(next)
	if rejection := checkAttributes(old, next, path.String()); rejection != nil {
		// The version is locked. Only a default retention makes an exception, and only if S3 would see the same
		// object.
		if tx.level < dfs.SavesLevel || !tx.tree.RetainsByDefault(old) || !old.Attributes().SameObject(next) {
			return rejection
		}
		age := tx.clock - old.MTime
		// The cluster's clock was set back since, so the age is not known.
		beforeSetClock := age < 0 && tx.level >= dfs.ClockLevel
		partOfSave := old.WrittenInPlace() && !old.Lock().Hold && age <= saveGrace.Milliseconds() && !beforeSetClock
		if !partOfSave {
			return tx.makeVersion(old, &changed, path)
		}
	}
	tx.tree.Modify(old, &changed)
	return nil
}

// makeVersion makes a new version with the content of old, and the attributes of changed.
func (tx *transaction) makeVersion(old, changed *tree.Inode, path dfs.Path) error {
	// The new version is dated now, so keep the old modification time as an attribute, unless changed sets one.
	written, err := dfs.NewAttributes(map[string]string{dfs.AttrMTime: dfs.FormatTime(time.UnixMilli(old.MTime))})
	attributes, tooLarge := written.Change(changed.Attributes(), nil)
	if err := cmp.Or(err, tooLarge, tx.tree.CheckRewrite(old, changed)); err != nil {
		return err
	}
	editor := tree.Edit(old, tx.chunkSize)
	editor.Into(changed, false)
	changed.SetAttributes(attributes)
	changed.MTime = tx.clock
	tx.tree.Rewrite(editor, changed)
	tx.emitChange(event.Modify, changed, path)
	tx.notifyCreated(path)
	return nil
}
