package site

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/transfer"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// snapshot is an offsite.Snapshot. The keys of buckets, unlisted and whole are Entry.Path values. While the run reads
// the snapshot, none of the maps changes.
type snapshot struct {
	*listing
	client   *client.Client
	path     string                  // of the snapshot in the cluster
	live     client.Entry            // the directory itself, not its snapshot
	quotas   map[uint64]client.Quota // by inode
	excludes func(path string, isDir bool) bool
	progress *offsite.Progress

	buckets   map[string]string  // all buckets; the value is the live path of a versioned bucket, and otherwise ""
	unlisted  map[string]bool    // directories that could not be listed
	omissions []archive.Omission // what is left out because it could not be read
	skipped   string             // the last directory that is left out on purpose

	s3Root string // the directory of the buckets
	// whole has the inodes of the directories from which nothing is left out, so that 'dfs status' can name those
	// that no copy covers. It considers only the copied directory, the directories in the root, and the buckets.
	whole map[string]uint64
}

// takeSnapshot takes a snapshot of the runner's directory, and lists all its entries.
func (r *Runner) takeSnapshot(ctx context.Context, name, s3Root string) (*snapshot, archive.Origin, error) {
	excludes, badPattern := transfer.Excluder(r.Exclude)
	settings, err := r.Client.Settings(ctx, r.Dir)
	origin := archive.Origin{Cluster: settings.ClusterID, Generation: settings.Generation, Dir: r.Dir, Time: settings.Time}
	if err := cmp.Or(badPattern, err); err != nil {
		return nil, origin, err
	}
	if err := r.Client.TakeSnapshot(ctx, r.Dir, name); err != nil {
		return nil, origin, err
	}
	s := &snapshot{
		listing: newListing(), client: r.Client, path: client.SnapshotPath(r.Dir, name), quotas: settings.Quotas,
		excludes: excludes, progress: r.Options.Progress, buckets: make(map[string]string), unlisted: make(map[string]bool),
		s3Root: s3Root, whole: make(map[string]uint64),
	}
	if s.live, err = r.Client.Stat(ctx, r.Dir); err != nil {
		return nil, origin, err
	}
	err = s.listAll(ctx)
	return s, origin, cmp.Or(err, s.seal())
}

// add lists an entry, unless it is left out on purpose.
func (s *snapshot) add(e *archive.Entry) (added bool, _ error) {
	s.progress.Items.Add(1)
	name, isDir := strings.CutSuffix(e.Path, "/")
	if e.Key != nil {
		name = e.Parent() + *e.Key
	}
	switch {
	case e.Path == "": // the top directory
		e.Inode = s.live.Inode
		e.MTime = s.live.MTime.UTC() // a snapshot shows when it was taken
	case s.skipped != "" && strings.HasPrefix(e.Path, s.skipped): // below a directory that is left out
		return false, nil
	case isDir && s.isUpload(e):
		s.skipped = e.Path
		return false, nil
	case s.excludes(name, isDir):
		if isDir {
			s.skipped = e.Path
		}
		s.markIncomplete(name)
		return false, nil
	case e.Type == archive.File && e.Version == 0:
		return false, dfs.Errorf(dfs.Internal, "the NameNode tells no version of %.200q", e.Path)
	}
	if e.Bucket != nil {
		s.buckets[e.Path] = ""
	}
	if e.Type == archive.Directory {
		e.Quota = dfs.Quota(s.quotas[e.Inode])
		parent := path.Dir(path.Join(s.live.Path, e.Path))
		shownInStatus := e.Path == "" || parent == "/" || parent == s.s3Root
		if shownInStatus && len(s.whole) < dfs.MaxWholeDirectories {
			s.whole[e.Path] = e.Inode
		}
	}
	return true, s.listing.add(e)
}

// markIncomplete records that name is left out. It removes name and all directories above it from s.whole.
func (s *snapshot) markIncomplete(name string) {
	for ; name != ""; name = parentOf(name) {
		delete(s.whole, name)
	}
	delete(s.whole, "")
}

// wholeIn returns the inodes of the directories that a point of the snapshot holds whole.
func (s *snapshot) wholeIn(point *archive.Point) *[]uint64 {
	for _, omission := range point.Omissions {
		s.markIncomplete(omission.Path)
	}
	if int(point.Omitted) > len(point.Omissions) { // the point does not list all omissions; the rest may be anywhere
		clear(s.whole)
	}
	inodes := slices.AppendSeq([]uint64{}, maps.Values(s.whole)) // never nil, which would be reported as "not known"
	return &inodes
}

// isUpload tells whether a directory holds unfinished multipart uploads: it is the dfs.MultipartDir of a bucket, or
// one upload in a directory of that name. Outside the top of a bucket, the name alone means nothing.
func (s *snapshot) isUpload(dir *archive.Entry) bool {
	if path.Base(dir.Path) == dfs.MultipartDir {
		_, parentIsBucket := s.buckets[dir.Parent()]
		liveParent := path.Join(s.live.Path, dir.Parent())
		return parentIsBucket || path.Dir(liveParent) == dfs.BucketsDir // s.buckets lacks those without settings
	}
	_, hasKey := dir.Attributes.Get(dfs.AttrUploadKey)
	return hasKey && path.Base(dir.Parent()) == dfs.MultipartDir
}

// omits tells whether a file is excluded, or lies in a directory that is excluded or unlisted.
func (s *snapshot) omits(name string) bool {
	const asDirectory, asFile = true, false
	for dir := parentOf(name); dir != ""; dir = parentOf(dir) {
		if s.unlisted[dir] || s.excludes(strings.TrimSuffix(dir, "/"), asDirectory) {
			return true
		}
	}
	return s.excludes(name, asFile)
}

// addOmission records that something at name could not be read, and so is missing from the point.
func (s *snapshot) addOmission(name, what, why string) {
	s.omissions = append(s.omissions, archive.Omission{Path: name, Reason: fmt.Sprintf("%s: %.500s", what, why)})
}

// Open opens the file of an entry, and refuses one that is no longer the version that was listed.
func (s *snapshot) Open(ctx context.Context, e *archive.Entry) (offsite.File, error) {
	f, err := s.open(client.WithoutLinks(ctx), e)
	if err != nil {
		if refused(err) {
			err = s.unreadable(ctx, err)
		}
		return nil, err
	}
	if f.Layout().Version == e.Version {
		unreadable := func(err error) error { return s.unreadable(ctx, err) }
		return &file{File: f, client: s.client, unreadable: unreadable}, nil
	}
	_ = f.Close() // only read from

	if e.Noncurrent() { // a write has replaced the version "null", the only version ID that is reused
		return nil, offsite.ErrDestroyed
	}
	return nil, s.unreadable(ctx, dfs.Errorf(dfs.Conflict, "it has changed since the snapshot"))
}

// open opens a current file in the snapshot, and a noncurrent version in the live bucket.
func (s *snapshot) open(ctx context.Context, e *archive.Entry) (*client.File, error) {
	if e.Noncurrent() {
		bucket, key := e.BucketAndKey()
		f, _, err := s.client.Bucket(s.buckets[bucket]).Open(ctx, key, e.Object.ID().String())
		code := dfs.CodeOf(err)
		isDirectoryNow := err == nil && f == nil
		if code == dfs.NoSuchVersion || code == dfs.NoSuchKey || isDirectoryNow {
			return nil, offsite.ErrDestroyed
		}
		return f, err
	}
	name := s.path + "/" + e.Path
	if _, err := dfs.ParsePath(name); err != nil {
		// A path in a snapshot has two more components than the live path, and may exceed the limits. Read the live
		// file then; Open checks that its version is still the listed one.
		name = path.Join(s.live.Path, e.Path)
	}
	return s.client.Open(ctx, name)
}

// unreadable marks a failure as offsite.Unreadable, which concerns only one file, unless the whole snapshot is
// unreachable.
func (s *snapshot) unreadable(ctx context.Context, failure error) error {
	if _, err := s.client.Stat(ctx, s.path); err != nil {
		return failure
	}
	return offsite.Unreadable{Err: failure}
}

// file is an offsite.File: an open file of the snapshot.
type file struct {
	*client.File
	client     *client.Client
	unreadable func(error) error // snapshot.unreadable
	// partial has the chunks that the file uses only in part, each with an index into Layout().Chunks. Extents sets it.
	partial map[archive.Chunk]int
}

func (f *file) ReadAt(p []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(p, offset)
	if err != nil && err != io.EOF {
		err = f.unreadable(err)
	}
	return n, err
}

// ReadChunk reads from a chunk that the file uses only in part, including the bytes that the file does not use.
func (f *file) ReadChunk(p []byte, chunk archive.Chunk, from int64) error {
	extent, has := f.partial[chunk]
	if !has {
		return offsite.ErrCompacted
	}
	return clientcore.Of(f.client).ReadChunk(f.File, p, extent, from)
}

// Extents returns which range of which chunk lies at each offset of the file. The gaps between extents are holes.
func (f *file) Extents() (extents []offsite.Extent, _ error) {
	layout := f.Layout()
	var data int64 // bytes in the extents so far
	f.partial = make(map[archive.Chunk]int)
	for i, chunk := range layout.Chunks {
		id, err := dfs.ParseChunkID(chunk.ID)
		if err != nil {
			return nil, err
		}
		sum, err := dfs.ParseChecksum(chunk.CRC32C)
		if err != nil {
			return nil, err
		}
		source := archive.Chunk{ID: id, Size: int32(chunk.Size), CRC32C: sum}
		e := chunk.Extent
		if !layout.Mapped { // the chunks are whole, and follow each other
			e = client.Extent{Offset: data, Length: chunk.Size}
		}
		if e.Length < chunk.Size {
			f.partial[source] = i
		}
		extent := offsite.Extent{At: e.Offset, Chunk: source, From: int32(e.Skip), Size: int32(e.Length)}
		extents = append(extents, extent)
		data += e.Length
	}
	if data != layout.Size-layout.Holes { // bytes that no extent covers would be archived as a hole
		return nil, dfs.Errorf(dfs.Internal, "the extents of %s have %d bytes, and the file has %d besides its holes", layout.Path, data, layout.Size-layout.Holes)
	}
	return extents, nil
}
