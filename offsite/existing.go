package offsite

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// This file decides what a restore does when something already exists at the path of an entry: skip the entry,
// replace what is there (with or without the trash), or fail.

// Existing is what stands at a path of a Destination.
type Existing struct {
	Type   string
	Size   int64
	MTime  time.Time
	Target string // of a symbolic link
	Open   func() (OpenFile, error)

	// Only a cluster has these.
	Path           string
	Inode, Version uint64
	Attributes     dfs.Attributes
	Holes          int64
	Replication    int
}

// OpenFile is a file that is open for reading.
type OpenFile interface {
	io.ReaderAt
	io.Closer
	// SkipHole returns the first offset from one on that may have data. It is the size or more if there is none.
	SkipHole(offset int64) int64
}

// finding is what a restore has to do about an entry.
type finding struct {
	present   bool      // it needs no write
	there     *Existing // what is in its place; nil if nothing is, or if that was not looked up
	redundant bool      // replacing what is there loses nothing; see isRedundant
	how       Replacing
}

// damagedFile is the error of a file in a cluster that cannot be read.
type damagedFile struct{ error }

func (d damagedFile) Unwrap() error { return d.error }

// find returns what is at the path of an entry, or nil. It skips the lookup if the place is known to be free.
func (r *restore) find(ctx context.Context, e *archive.Entry) (*Existing, error) {
	// The place is free if the destination was empty, or if a dry run would only have made the parent. But a noncurrent
	// version may meet what this restore has just written.
	if _, absent := r.absent.Load(e.Parent()); r.empty && (r.DryRun || !e.Noncurrent()) || absent {
		return nil, nil
	}
	return r.to.Find(ctx, e)
}

// examine decides whether and how a file is written.
//   - Without Force, an equal file is present and is skipped. Anything else in its place is an error.
//   - With Force, the file is written anyway. In a cluster, the old file goes to the trash, unless it is
//     redundant or the rehearsal has found no space for it (rehearsal.go).
//   - A version of an S3 object that is present is not written again, even with Force.
func (r *restore) examine(ctx context.Context, e *archive.Entry) (found finding, _ error) {
	if r.Force {
		found.how = ForGood
	}
	if r.Force && r.cluster == nil && !r.DryRun { // a local file is replaced unseen
		return found, nil
	}
	// A version is never written twice. One that was superseded during its run is listed twice.
	writesAnyway := r.Force && !e.Noncurrent() && !r.versioned(e)
	there, err := r.find(ctx, e)
	differing := ToTrash // how a file with other content is replaced
	if r.skipsTrash[e.Path] {
		differing = ForGood
	}
	if writesAnyway && concernsOneEntry(err) { // a key may write what it may not read, so let the write decide
		return finding{how: differing}, nil
	}
	if writesAnyway && there == nil {
		found.how = Keep // a file that appears meanwhile must not be overwritten unseen
	}
	if err != nil || there == nil {
		return found, err
	}
	found.there = there
	if writesAnyway && r.DryRun && r.cluster != nil && e.Key == nil && there.Type == archive.Directory { // as the write would say
		return found, dfs.Errorf(dfs.IsDirectory, "a directory is in its place")
	}
	if writesAnyway {
		found.redundant = r.cluster != nil && r.isRedundant(there, e)
		if found.redundant {
			found.how.Version = there.Version // skip the trash only for the very version that was compared
		} else if there.Type != archive.Directory {
			found.how = differing
		}
		return found, nil
	}
	found.present, err = r.isPresent(ctx, there, e)
	switch {
	// Force replaces a file that cannot be read.
	case errors.As(err, new(damagedFile)) && r.Force && !e.Noncurrent():
		return found, nil
	case err == nil && !found.present && !r.Force && !e.Noncurrent():
		err = dfs.Errorf(dfs.Exists, "something else is in its place; give --force to replace that")
	}
	return found, err
}

// resembles compares all but the bytes.
func resembles(there *Existing, e *archive.Entry) bool {
	target, _ := e.Attributes.Get(dfs.AttrTarget)
	if there.Type != e.Type || there.Target != target {
		return false
	}
	// Some file systems keep times to two seconds.
	return e.Type != archive.File || there.Size == e.Size && there.MTime.Sub(e.MTime).Abs() <= 2*time.Second
}

// isArchived tells, without reading it, whether a file in a cluster seems to be the one that was archived
// or a restored copy of it. That is no proof, since a writer can set the time back.
func (r *restore) isArchived(there *Existing, e *archive.Entry) bool {
	edited := r.sameCluster && there.Inode == e.Inode && there.Version != e.Version
	return resembles(there, e) && there.MTime.Equal(e.MTime) && !edited
}

// isRedundant tells whether nothing is lost when a file in a cluster is replaced by an entry.
func (r *restore) isRedundant(there *Existing, e *archive.Entry) bool {
	if !resembles(there, e) {
		return false
	}
	for name, value := range there.Attributes.All() {
		fromRestore := name == dfs.AttrMTime || name == dfs.AttrETag && dfs.IsVersionETag(value)
		if archived, has := e.Attributes.Get(name); !fromRestore && (!has || archived != value) {
			return false
		}
	}
	if r.isArchived(there, e) && r.sameCluster && there.Version == e.Version { // the very file that was archived
		return true
	}
	if listed, _ := r.damageOf(there); listed {
		return false
	}
	same, err := r.hasContent(there, e)
	return same && err == nil // in doubt, the file goes to the trash
}

// damageOf tells whether the leader lists a file as damaged, and why it stays so; see mender.state.
func (r *restore) damageOf(there *Existing) (listed bool, why error) {
	if r.mender == nil {
		return false, nil
	}
	return r.mender.state(there.Version)
}

// isPresent tells whether an existing file equals the entry. If reading the file reveals damage that the leader
// had not listed, isPresent runs a round of repair and compares again.
func (r *restore) isPresent(ctx context.Context, there *Existing, e *archive.Entry) (bool, error) {
	if !resembles(there, e) {
		return false, nil
	}
	same, err := r.compare(there, e)
	if !errors.As(err, new(damagedFile)) || ctx.Err() != nil {
		return same, err
	}
	if listed, _ := r.damageOf(there); !listed && r.mender != nil { // the failed read has reported the damage
		if err := r.mender.round(ctx); err != nil {
			return false, err
		}
		repaired, findErr := r.to.Find(ctx, e)
		if findErr != nil || repaired == nil || !resembles(repaired, e) {
			return false, findErr
		}
		*there = *repaired
		if same, err = r.compare(there, e); !errors.As(err, new(damagedFile)) {
			return same, err
		}
	}
	advice := "if a server or a disk is away, bring it back; else an admin can repair the file with --mend-only"
	if listed, _ := r.damageOf(there); listed {
		advice = "if a server or a disk is away, bring it back; else --force replaces the file"
	}
	return false, damagedFile{dfs.Errorf(dfs.Corrupt, "the file in its place cannot be read: %w; %s", err, advice)}
}

// compare is hasContent that does not wait for chunks that are known to be lost.
func (r *restore) compare(there *Existing, e *archive.Entry) (bool, error) {
	switch listed, why := r.damageOf(there); {
	case !listed:
		return r.hasContent(there, e)
	case why != nil:
		return false, damagedFile{why}
	}
	return r.isArchived(there, e), nil // a dry run cannot read what it has not repaired
}

// hasContent tells whether an existing file has the bytes of the entry. The sizes must be known to be equal.
func (r *restore) hasContent(there *Existing, e *archive.Entry) (bool, error) {
	if e.Type != archive.File || e.Size == 0 {
		return true, nil
	}
	file, err := there.Open()
	if err != nil {
		return false, err
	}
	defer file.Close() // only read from
	end := int64(0)
	for _, part := range e.Content {
		if zero, err := r.isZero(file, end, part.At); !zero {
			return false, err
		}
		end = part.At + part.Size
		data, err := r.readExisting(file, part.At, part.Size)
		if err != nil {
			return false, err
		}
		if part.Size == part.Bytes { // a whole blob: its hash saves reading the archive
			if sha256.Sum256(data) != part.SHA256 {
				return false, nil
			}
		} else if wanted, err := r.reader.Read(part); err != nil || !bytes.Equal(data, wanted) {
			return false, err
		}
	}
	return r.isZero(file, end, e.Size)
}

// isZero tells whether a file has only holes and zeros between two offsets.
func (r *restore) isZero(file OpenFile, from, to int64) (bool, error) {
	const step = 1 << 20
	for at := from; at < to; at += step {
		if at = file.SkipHole(at); at >= to {
			break
		}
		data, err := r.readExisting(file, at, min(step, to-at))
		if err != nil || bytes.Count(data, []byte{0}) < len(data) {
			return false, err
		}
	}
	return true, nil
}

func (r *restore) readExisting(file OpenFile, at, size int64) ([]byte, error) {
	data := make([]byte, size)
	_, err := io.ReadFull(io.NewSectionReader(file, at, size), data)
	if code := dfs.CodeOf(err); r.cluster != nil && (code == dfs.Unavailable || code == dfs.Corrupt) {
		return nil, damagedFile{err}
	}
	return data, err
}
