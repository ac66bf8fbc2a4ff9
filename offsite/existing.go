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
	// SkipHole returns the first position at or after offset that may have data. If only a hole follows, the result
	// is at least the size of the file.
	SkipHole(offset int64) int64
}

// finding is what examine has found at the path of an entry, and what the restore has to do about it.
type finding struct {
	present   bool      // an equal file is there, so the entry needs no write
	existing  *Existing // what is at the path; nil if nothing is, or if the path was not looked up
	redundant bool      // replacing the existing file loses nothing; see isRedundant
	how       Replacing // what the write does with a file that is in its way
}

// damagedFile is the error of a file in a cluster that cannot be read.
type damagedFile struct{ error }

func (d damagedFile) Unwrap() error { return d.error }

// find returns what is at the path of an entry, or nil. It skips the lookup if the place is known to be free.
func (r *restore) find(ctx context.Context, e *archive.Entry) (*Existing, error) {
	if _, parentAbsent := r.absent.Load(e.Parent()); parentAbsent { // a dry run has only pretended to make the parent
		return nil, nil
	}
	// A destination that was empty holds only what this restore has written. Only a noncurrent version can meet
	// that: a version that was superseded during the run is in the point twice, as current and as noncurrent.
	mayBeWritten := e.Noncurrent() && !r.DryRun
	if r.empty && !mayBeWritten {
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
		if r.cluster == nil && !r.DryRun { // a local file is replaced unseen
			return found, nil
		}
		if !e.Noncurrent() && !r.versioned(e) {
			return r.examineForced(ctx, e)
		}
	}
	existing, err := r.find(ctx, e)
	if err != nil || existing == nil {
		return found, err
	}
	found.existing = existing
	found.present, err = r.isPresent(ctx, existing, e)
	switch {
	case e.Noncurrent(): // Force makes no difference to a noncurrent version
		return found, err
	case r.Force && errors.As(err, new(damagedFile)): // Force replaces a file that cannot be read
		return found, nil
	case err != nil:
		return found, err
	case !found.present && !r.Force:
		return found, dfs.Errorf(dfs.Exists, "something else is in its place; give --force to replace that")
	}
	return found, nil
}

// examineForced is examine for a file that is written whatever is in its place. It decides only what becomes of the
// existing file.
func (r *restore) examineForced(ctx context.Context, e *archive.Entry) (finding, error) {
	howIfDifferent := ToTrash
	if r.skipsTrash[e.Path] {
		howIfDifferent = ForGood
	}
	existing, err := r.find(ctx, e)
	switch {
	case concernsOneEntry(err): // an access key may be allowed to write what it may not read, so let the write decide
		return finding{how: howIfDifferent}, nil
	case err != nil:
		return finding{}, err
	case existing == nil: // a file that appears meanwhile must not be overwritten unseen
		return finding{how: Keep}, nil
	}
	found := finding{existing: existing, how: ForGood}
	// A dry run reports the error that a write to the path would get. A file with an alias is written by its key.
	dryRunInCluster := r.DryRun && r.cluster != nil
	if dryRunInCluster && e.Key == nil && existing.Type == archive.Directory {
		return found, dfs.Errorf(dfs.IsDirectory, "a directory is in its place")
	}
	found.redundant = r.cluster != nil && r.isRedundant(existing, e)
	if found.redundant {
		found.how.Version = existing.Version // skip the trash only for the very version that was compared
	} else if existing.Type != archive.Directory { // a directory never goes to the trash
		found.how = howIfDifferent
	}
	return found, nil
}

// resembles tells whether an existing file has the type, the link target, the size and the time of an entry.
func resembles(existing *Existing, e *archive.Entry) bool {
	target, _ := e.Attributes.Get(dfs.AttrTarget)
	if existing.Type != e.Type || existing.Target != target {
		return false
	}
	if e.Type != archive.File {
		return true
	}
	// Some file systems round times to two seconds.
	return existing.Size == e.Size && existing.MTime.Sub(e.MTime).Abs() <= 2*time.Second
}

// isArchived tells, without reading it, whether a file in a cluster seems to be the one that was archived
// or a restored copy of it. That is no proof, since a writer can set the time back.
func (r *restore) isArchived(existing *Existing, e *archive.Entry) bool {
	edited := r.sameCluster && existing.Inode == e.Inode && existing.Version != e.Version
	return resembles(existing, e) && existing.MTime.Equal(e.MTime) && !edited
}

// isRedundant tells whether nothing is lost when a file in a cluster is replaced by an entry: the entry has the
// file's content and all its attributes.
func (r *restore) isRedundant(existing *Existing, e *archive.Entry) bool {
	if !resembles(existing, e) {
		return false
	}
	for name, value := range existing.Attributes.All() {
		derivedETag := name == dfs.AttrETag && dfs.IsVersionETag(value)
		if name == dfs.AttrMTime || derivedETag { // an earlier restore may have added these
			continue
		}
		if archived, has := e.Attributes.Get(name); !has || archived != value {
			return false
		}
	}
	if r.isArchived(existing, e) && r.sameCluster && existing.Version == e.Version { // the very file that was archived
		return true
	}
	if listed, _ := r.damageOf(existing); listed { // a damaged file cannot be compared
		return false
	}
	same, err := r.hasContent(existing, e)
	return same && err == nil // in doubt, the file goes to the trash
}

// damageOf tells whether the leader lists a file as damaged, and why it stays so; see mender.state.
func (r *restore) damageOf(existing *Existing) (listed bool, why error) {
	if r.mender == nil {
		return false, nil
	}
	return r.mender.state(existing.Version)
}

// isPresent tells whether an existing file equals the entry. If reading the file reveals damage that the leader
// had not listed, isPresent runs a round of repair and compares again.
func (r *restore) isPresent(ctx context.Context, existing *Existing, e *archive.Entry) (bool, error) {
	if !resembles(existing, e) {
		return false, nil
	}
	same, err := r.compare(existing, e)
	if !errors.As(err, new(damagedFile)) || ctx.Err() != nil {
		return same, err
	}
	// The failed read has reported the damage to the leader, so a new round of repair will find the file.
	if listed, _ := r.damageOf(existing); !listed && r.mender != nil {
		if err := r.mender.round(ctx); err != nil {
			return false, err
		}
		repaired, findErr := r.to.Find(ctx, e)
		if findErr != nil || repaired == nil || !resembles(repaired, e) {
			return false, findErr
		}
		*existing = *repaired // the caller needs the new version, which a rewrite gives the file
		same, err = r.compare(existing, e)
		if !errors.As(err, new(damagedFile)) {
			return same, err
		}
	}
	advice := "if a server or a disk is away, bring it back; else an admin can repair the file with --mend-only"
	if listed, _ := r.damageOf(existing); listed {
		advice = "if a server or a disk is away, bring it back; else --force replaces the file"
	}
	return false, damagedFile{dfs.Errorf(dfs.Corrupt, "the file in its place cannot be read: %w; %s", err, advice)}
}

// compare is like hasContent, but does not read a file that the leader lists as damaged, because the read would
// wait for the lost chunks.
func (r *restore) compare(existing *Existing, e *archive.Entry) (bool, error) {
	listed, why := r.damageOf(existing)
	if !listed {
		return r.hasContent(existing, e)
	}
	if why != nil {
		return false, damagedFile{why}
	}
	// A dry run has only pretended to repair the file, so judge it by its metadata.
	return r.isArchived(existing, e), nil
}

// hasContent tells whether an existing file has the bytes of the entry. The sizes must be known to be equal.
func (r *restore) hasContent(existing *Existing, e *archive.Entry) (bool, error) {
	if e.Type != archive.File || e.Size == 0 {
		return true, nil
	}
	file, err := existing.Open()
	if err != nil {
		return false, err
	}
	defer file.Close() // only read from
	end := int64(0)    // of the previous range
	for _, part := range e.Content {
		if zero, err := r.isZero(file, end, part.At); !zero { // the hole before this range
			return false, err
		}
		end = part.At + part.Size
		data, err := r.readExisting(file, part.At, part.Size)
		if err != nil {
			return false, err
		}
		if same, err := r.equalsRange(data, part); !same {
			return false, err
		}
	}
	return r.isZero(file, end, e.Size)
}

// equalsRange tells whether data is the bytes of an archived range.
func (r *restore) equalsRange(data []byte, part archive.Range) (bool, error) {
	if part.Size == part.Bytes { // a whole blob: its hash saves reading the archive
		return sha256.Sum256(data) == part.SHA256, nil
	}
	wanted, err := r.reader.Read(part)
	if err != nil {
		return false, err
	}
	return bytes.Equal(data, wanted), nil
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

// readExisting reads a range of an existing file. If a cluster cannot deliver the bytes, the error is a damagedFile.
func (r *restore) readExisting(file OpenFile, at, size int64) ([]byte, error) {
	data := make([]byte, size)
	_, err := io.ReadFull(io.NewSectionReader(file, at, size), data)
	if code := dfs.CodeOf(err); r.cluster != nil && (code == dfs.Unavailable || code == dfs.Corrupt) {
		return nil, damagedFile{err}
	}
	return data, err
}
