package site

import (
	"cmp"
	"context"
	"iter"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/offsite"
	"github.com/dfs-go/dfs-go/cmd/internal/offsite/archive"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// snapshot is an offsite.Snapshot.
type snapshot struct {
	client *client.Client
	path   string
	top    client.Entry
	quotas map[uint64]client.Quota
}

func takeSnapshot(ctx context.Context, c *client.Client, dir, name string) (*snapshot, archive.Origin, error) {
	settings, err := c.Settings(ctx, dir)
	if err != nil {
		return nil, archive.Origin{}, err
	}
	if err := c.TakeSnapshot(ctx, dir, name); err != nil {
		return nil, archive.Origin{}, err
	}
	s := &snapshot{client: c, path: client.SnapshotPath(dir, name), quotas: settings.Quotas}
	live, errLive := c.Stat(ctx, dir)
	s.top, err = c.Stat(ctx, s.path)
	s.top.Name, s.top.Inode, s.top.Implicit = "", live.Inode, false
	s.top.MTime = live.MTime // a snapshot shows when it was taken
	return s, archive.Origin{Cluster: settings.ClusterID, Generation: settings.Generation, Dir: dir, Time: settings.Time}, cmp.Or(errLive, err)
}

func (s *snapshot) Walk(ctx context.Context) iter.Seq2[*archive.Entry, error] {
	return func(yield func(*archive.Entry, error) bool) {
		if !yield(s.entry(s.top)) {
			return
		}
		var known aliases
		for e, err := range s.client.Walk(ctx, s.path, client.WalkOptions{}) {
			var entry *archive.Entry
			if err == nil {
				entry, err = s.entry(e)
			}
			if err == nil {
				err = s.addKey(ctx, entry, &known)
			}
			if !yield(entry, err) || err != nil {
				return
			}
		}
	}
}

func (s *snapshot) entry(e client.Entry) (*archive.Entry, error) {
	entry := &archive.Entry{Path: e.Name, Type: e.Type, MTime: e.MTime.UTC(), Inode: e.Inode, Links: e.Links, Attributes: packed(e.Attributes), Implicit: e.Implicit}
	switch e.Type {
	case client.TypeDirectory:
		entry.Quota = dfs.Quota(s.quotas[e.Inode])
	case client.TypeFile:
		entry.Size, entry.Version, entry.Replication, entry.ChunkSize = e.Size, e.Version, e.Replication, e.ChunkSize
		if e.Version == 0 {
			return nil, dfs.Errorf(dfs.Internal, "the NameNode tells no version of %s", e.Path)
		}
	}
	return entry, nil
}

// aliases is the page of a directory's aliases that a walk has come to.
type aliases struct {
	dir, last string
	keys      map[string]string
}

// addKey gives an alias the S3 key that no listing of files shows.
func (s *snapshot) addKey(ctx context.Context, e *archive.Entry, known *aliases) (err error) {
	dir := e.Parent()
	name := e.Path[len(dir):]
	if e.Type != archive.File || !strings.HasPrefix(name, dfs.AliasPrefix) {
		return nil
	}
	if known.dir != dir {
		*known = aliases{dir: dir}
	}
	for last := ""; known.last < name; known.last = last {
		if known.keys, err = s.client.AliasKeys(ctx, s.path+"/"+dir, known.last); err != nil {
			return err
		}
		for name := range known.keys {
			last = max(last, name)
		}
		if last <= known.last {
			break
		}
	}
	key, listed := known.keys[name]
	if !listed {
		return dfs.Errorf(dfs.Conflict, "the S3 key of %.200q is unknown; was the snapshot replaced?", e.Path)
	}
	if key != name {
		e.Key = &key
	}
	return nil
}

// packed converts attributes, which are valid and come in order.
func packed(attributes client.Attributes) dfs.Attributes {
	var all []byte
	for name, value := range attributes.All() {
		all = append(append(append(append(all, name...), 0), value...), 0)
	}
	return dfs.Attributes(all)
}

func (s *snapshot) Open(ctx context.Context, path string) (offsite.File, error) {
	f, err := s.client.Open(client.WithoutLinks(ctx), s.path+"/"+path)
	if err != nil {
		return nil, err
	}
	return file{f}, nil
}

type file struct{ *client.File }

func (f file) Extents() (extents []offsite.Extent, _ error) {
	layout, data := f.Layout(), int64(0)
	for _, chunk := range layout.Chunks {
		id, err := dfs.ParseChunkID(chunk.ID)
		if err != nil {
			return nil, err
		}
		e := chunk.Extent
		if !layout.Mapped {
			e = client.Extent{Offset: data, Length: chunk.Size}
		}
		extents, data = append(extents, offsite.Extent{At: e.Offset, Chunk: id, From: int32(e.Skip), Size: int32(e.Length)}), data+e.Length
	}
	if data != layout.Size-layout.Holes { // what they miss would be archived as a hole
		return nil, dfs.Errorf(dfs.Internal, "the extents of %s have %d bytes, and the file has %d besides its holes", layout.Path, data, layout.Size-layout.Holes)
	}
	return extents, nil
}
