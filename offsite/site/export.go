package site

import (
	"context"
	"net/url"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// export calls visit with what GET /export returns, page after page.
func (s *snapshot) export(ctx context.Context, query url.Values, visit func(*protocol.Exported) error) error {
	query.Set(protocol.QueryPath, s.path)
	for {
		var page protocol.ExportPage
		if err := call(ctx, s.client, protocol.Export, leader.Request{Query: query, Out: &page}); err != nil {
			return err
		}
		for i := range page.Entries {
			if err := visit(&page.Entries[i]); err != nil {
				return err
			}
		}
		if page.Cursor == "" { // the last page
			return nil
		}
		// The position is a name, and within it a version. One of them must advance, or the loop would not end.
		last := query.Get(protocol.QueryCursor)
		samePosition := page.Cursor == last && page.Version.String() == query.Get(protocol.QueryVersion)
		if page.Cursor < last || samePosition {
			return dfs.Errorf(dfs.Internal, "the export of %s does not advance past %.80q", s.path, last)
		}
		query.Set(protocol.QueryCursor, page.Cursor)
		query.Del(protocol.QueryVersion)
		if page.Version != 0 {
			query.Set(protocol.QueryVersion, page.Version.String())
		}
	}
}

// listAll fills the listing of the snapshot with files, settings and versions. What the NameNode withholds or cannot
// list becomes an omission of the restore point.
func (s *snapshot) listAll(ctx context.Context) error {
	return s.export(ctx, url.Values{}, func(x *protocol.Exported) error {
		e := entryOf(x)
		if added, err := s.add(e); !added || err != nil {
			return err
		}
		if x.Withheld != "" {
			s.addOmission(e.Path, "a setting of the bucket cannot be read", x.Withheld)
		}
		if x.Unlisted != "" {
			s.unlisted[e.Path] = true
			s.addOmission(e.Path, "it cannot be listed", x.Unlisted)
			return nil
		}
		if !hadVersioning(e) {
			return nil
		}
		s.buckets[e.Path] = x.Path
		return s.listVersions(ctx, e.Path)
	})
}

// listVersions adds the noncurrent versions of a bucket to the listing. A snapshot does not hold them, so they are
// read from the live bucket.
func (s *snapshot) listVersions(ctx context.Context, bucket string) error {
	err := s.export(ctx, url.Values{protocol.QueryVersionsOf: {s.buckets[bucket]}}, func(x *protocol.Exported) error {
		if x.Object == nil {
			return dfs.Errorf(dfs.Internal, "the NameNode tells no version of %.200q", x.Name)
		}
		if s.omits(bucket + x.Name) {
			return nil
		}
		e := entryOf(x)
		e.Path = archive.VersionPath(bucket, x.Name, x.Object.Serial)
		return s.listing.add(e) // not s.add, whose checks are for the entries of the directory tree
	})
	if refused(err) {
		s.addOmission(bucket, "its noncurrent versions cannot be listed", err.Error())
		return nil
	}
	return err
}

func entryOf(x *protocol.Exported) *archive.Entry {
	e := &archive.Entry{
		Path: x.Name, Type: x.Type, MTime: x.MTime.UTC(), Inode: x.Inode, Links: x.Links, Attributes: x.Attributes, Implicit: x.Implicit,
		Key: x.Key, Object: x.Object, Bucket: x.Bucket, Schedule: x.Schedule, Modified: x.Modified,
	}
	if e.Type == archive.File {
		e.Size, e.Replication, e.ChunkSize = x.Size, x.Replication, x.ChunkSize
		e.Version = x.Content() // the version of the file's content
	}
	return e
}
