package site

import (
	"context"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// listFiles fills the listing from a cluster below dfs.ArchiveLevel, whose NameNodes may have no export.
func (s *snapshot) listFiles(ctx context.Context) error {
	var known aliases
	add := func(e client.Entry) error {
		entry := &archive.Entry{Path: e.Name, Type: e.Type, MTime: e.MTime.UTC(), Inode: e.Inode, Links: e.Links, Attributes: packed(e.Attributes), Implicit: e.Implicit}
		if e.Type == client.TypeFile {
			entry.Size, entry.Version, entry.Replication, entry.ChunkSize = e.Size, e.Version, e.Replication, e.ChunkSize
		}
		if err := s.addKey(ctx, entry, &known); err != nil {
			return err
		}
		_, err := s.add(entry)
		return err
	}
	top, err := s.client.Stat(ctx, s.path)
	if err != nil {
		return err
	}
	top.Name = ""
	if err := add(top); err != nil {
		return err
	}
	for e, err := range s.client.Walk(ctx, s.path, client.WalkOptions{}) {
		if err == nil {
			err = add(e)
		}
		if err != nil {
			return err
		}
	}
	return nil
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
