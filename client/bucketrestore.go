package client

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/namenodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// This file plans the point-in-time restore of a versioned bucket: from the listing of versions, it works out which
// version each key had at a given time.

// VersionStep returns one key to an earlier state.
type VersionStep struct {
	Key       string
	VersionID string // for Bucket.Restore; "" if the key did not exist, and is to get a delete marker
}

// PlanRestore returns the steps that give a key the content that it had at a time, by the cluster's
// clock. With recursive they also cover all keys below it; the key "" is then the whole bucket.
// Where the version of that moment has been destroyed, the one before it is chosen. It changes nothing.
// Errors: ErrNotFound if none of the keys existed then; ErrConflict unless versioning is enabled,
// since the steps would otherwise destroy versions.
func (b Bucket) PlanRestore(ctx context.Context, key string, recursive bool, at time.Time) ([]VersionStep, error) {
	config, err := b.Config(ctx)
	if err != nil {
		return nil, err
	}
	if config.Versioning != VersioningEnabled {
		return nil, resultOf(dfs.Errorf(dfs.Conflict, "versioning of %s is not enabled, so a restore would replace files for good; enable it first", b.dir))
	}
	states, err := b.statesAt(ctx, key, recursive, at)
	if err != nil {
		return nil, err
	}
	dropLaterNames(states)
	if !slices.ContainsFunc(states, func(s keyState) bool { return s.then.exists }) {
		return nil, resultOf(dfs.Errorf(dfs.NotFound, "%s/%s has no version from %s or before", strings.TrimSuffix(b.dir, "/"), key, at.Format(time.RFC3339)))
	}
	var steps []VersionStep
	for _, s := range states {
		same, err := b.sameContent(ctx, s)
		switch {
		case err != nil:
			return nil, err
		case same: // the key needs no step
		case s.then.exists:
			steps = append(steps, VersionStep{s.key, s.then.id.String()})
		default: // the key did not exist then, so it gets a delete marker
			steps = append(steps, VersionStep{Key: s.key})
		}
	}
	return steps, nil
}

// keyState is the version that a key has now, and the one that it had at the time of a restore.
type keyState struct {
	key       string
	now, then listedVersion
}

// listedVersion is one version of a key. The zero value means that the key did not exist.
type listedVersion struct {
	exists     bool // it is no delete marker
	id         dfs.VersionID
	content    uint64 // its Entry.Version, which a rename keeps
	size       int64
	written    time.Time // of its content, which a copy or a move keeps
	superseded time.Time // zero for the current version
}

// statesAt lists the keys that PlanRestore covers, in order, each with its current version and the version that it
// had at the given time.
func (b Bucket) statesAt(ctx context.Context, key string, recursive bool, at time.Time) (states []keyState, _ error) {
	var history []listedVersion // of the last key, from the newest
	settle := func() {          // completes the last state from its history
		if len(history) > 0 {
			last := &states[len(states)-1]
			last.now, last.then = history[0], versionAt(history, at)
		}
		history = history[:0]
	}
	add := func(o *protocol.Object) {
		if len(states) == 0 || states[len(states)-1].key != o.Name {
			settle()
			states = append(states, keyState{key: o.Name})
		}
		history = append(history, listedVersion{!o.DeleteMarker, o.VersionID, o.Entry.Content(), o.Size, o.Stored, o.Superseded})
	}
	isFolder := key == "" || strings.HasSuffix(key, "/")
	if !recursive || !isFolder { // first the key itself, then the keys below it
		err := b.listTimes(ctx, key, true, add)
		if err != nil && !(recursive && dfs.Hidden(err)) { // the caller may have a grant only below the key
			return nil, err
		}
	}
	if recursive {
		if !isFolder {
			key += "/"
		}
		if err := b.listTimes(ctx, key, false, add); err != nil {
			return nil, err
		}
	}
	settle()
	return states, nil
}

// versionAt returns the version that was current at a time, or the zero value if there was none. history has the
// versions of one key, the newest first. A listing does not say when a version became current, so versionAt uses
// two lower bounds: the time at which its content was written, and the time at which the next older version was
// superseded. It returns the newest version for which neither is after at.
func versionAt(history []listedVersion, at time.Time) listedVersion {
	for i, v := range history {
		if !v.written.After(at) && (i+1 == len(history) || !history[i+1].superseded.After(at)) {
			return v
		}
	}
	return listedVersion{}
}

// dropLaterNames corrects versionAt for a file that was renamed after the time of the restore. A rename keeps the
// time of writing, so the file seems to have existed under both keys. Among the keys with the same content, the one
// whose version was superseded first is the real one; the others are set to "did not exist". For example, if a was
// renamed to b at 12:00, a restore to 11:00 brings back a and deletes b.
func dropLaterNames(states []keyState) {
	first := make(map[uint64]time.Time) // by content: the earliest time at which it was superseded
	for _, s := range states {
		known, seen := first[s.then.content]
		if s.then.exists && !s.then.superseded.IsZero() && (!seen || s.then.superseded.Before(known)) {
			first[s.then.content] = s.then.superseded
		}
	}
	for i, s := range states {
		if moved, seen := first[s.then.content]; seen && s.then.exists && !s.then.superseded.Equal(moved) {
			states[i].then = listedVersion{}
		}
	}
}

// sameContent tells whether a key needs no step. It also compares different versions, by chunks and attributes,
// because an earlier restore may have left an identical copy as the current version.
func (b Bucket) sameContent(ctx context.Context, s keyState) (bool, error) {
	if !s.now.exists || !s.then.exists || s.now.id == s.then.id {
		return s.now.exists == s.then.exists, nil
	}
	if s.now.size != s.then.size {
		return false, nil
	}
	now, errNow := b.layoutOf(ctx, s.key, s.now.id)
	then, errThen := b.layoutOf(ctx, s.key, s.then.id)
	return now.Attributes == then.Attributes && sameChunks(now, then), cmp.Or(errNow, errThen)
}

func (b Bucket) layoutOf(ctx context.Context, key string, id dfs.VersionID) (Layout, error) {
	file, o, err := b.Open(ctx, key, id.String())
	if err != nil || file == nil {
		return Layout{Attributes: o.Attributes}, err
	}
	defer file.Close() // only read from
	return file.Layout(), nil
}

// listTimes visits the versions whose keys begin with a prefix or, if exact is set, equal it. Unlike List it is not
// batched, since batches do not say when a version was superseded.
func (b Bucket) listTimes(ctx context.Context, prefix string, exact bool, visit func(*protocol.Object)) error {
	for afterKey, afterVersion := "", dfs.VersionID(0); ; {
		query := url.Values{protocol.QueryVersions: {"true"}}
		for name, value := range map[string]string{protocol.QueryPrefix: prefix, protocol.QueryKey: afterKey, protocol.QueryVersion: afterVersion.String()} {
			if value != "" {
				query.Set(name, value)
			}
		}
		var page protocol.ObjectPage
		if err := b.c.about(ctx, protocol.ListObjects, b.dir, namenodes.FollowLast, &page, query); err != nil {
			return err
		}
		for i, o := range page.Objects {
			if exact && o.Name != prefix {
				return nil
			}
			visit(&page.Objects[i])
		}
		if page.NextKey == "" {
			return nil
		}
		if page.NextKey < afterKey || page.NextKey == afterKey && page.NextVersion == afterVersion {
			return resultOf(dfs.Errorf(dfs.Internal, "the listing of %s does not advance past %.80q", b.dir, afterKey))
		}
		afterKey, afterVersion = page.NextKey, page.NextVersion
	}
}
