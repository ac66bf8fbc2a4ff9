package server

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/server/roles"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

// diskRegistry keeps the changes of 'dfs admin disk' in the record of a running server.
type diskRegistry struct{ *server }

// diskSettings returns what the DataNode needs to know of its directories besides their names.
func (s *server) diskSettings() chunkstore.DirSettings {
	kinds := make(map[string]disk.Kind)
	for dir, text := range s.record.DataDirKinds {
		if kind := disk.Kind(text); kind == disk.SSD || kind == disk.HDD {
			kinds[dir] = kind
		}
	}
	// MetaDir names the disk of the Raft log. It is set also without a NameNode, because any server may get one later.
	return chunkstore.DirSettings{Kinds: kinds, Draining: s.record.Draining, MetaDir: s.dir.Path, Registry: diskRegistry{s}}
}

// Prepare implements chunkstore.Registry.
func (r diskRegistry) Prepare(dir string) error {
	own := roles.Resolve(r.dir.Path)
	if strings.HasPrefix(dir, own+"/") && dir != filepath.Join(own, serverdir.Data) {
		return fmt.Errorf("%s cannot be added: in the directory of the server, only %s is for chunks", dir, filepath.Join(own, serverdir.Data))
	}
	return r.dir.Prepare(dir)
}

// Add implements chunkstore.Registry.
func (r diskRegistry) Add(ctx context.Context, dir string, kind disk.Kind) error {
	return r.change(ctx, func(record *serverdir.Record) {
		if !slices.Contains(record.DataDirs, dir) {
			record.DataDirs = append(slices.Clip(record.DataDirs), dir)
		}
		added := []string{dir}
		record.Draining = without(record.Draining, added)
		record.Removed = without(record.Removed, added)
		record.IgnoredDataDirs = without(record.IgnoredDataDirs, added)
		if kind != "" {
			setKinds(record, map[string]string{dir: string(kind)})
		}
	})
}

// Drain implements chunkstore.Registry.
func (r diskRegistry) Drain(ctx context.Context, dir string) error {
	return r.change(ctx, func(record *serverdir.Record) { record.Draining = with(record.Draining, dir) })
}

// Remove implements chunkstore.Registry.
func (r diskRegistry) Remove(ctx context.Context, dir string) error {
	err := r.change(ctx, func(record *serverdir.Record) { recordRemoved(record, dir, r.flags) })
	if err == nil {
		r.dir.Keyring.Forget(dir)
	}
	return err
}

// recordRemoved takes dir out of the record, and lists it among the latest removed ones. If --data-dir names it,
// that flag is ignored from now on.
func recordRemoved(record *serverdir.Record, dir string, flags *Config) {
	record.DataDirs = without(record.DataDirs, []string{dir})
	record.Draining = without(record.Draining, []string{dir})
	record.Removed = with(record.Removed, dir)
	record.Removed = record.Removed[max(0, len(record.Removed)-chunkstore.MaxDirs):]
	if slices.Contains(flags.DataDirs, dir) {
		record.IgnoredDataDirs = with(record.IgnoredDataDirs, dir)
	}
	setKinds(record, nil) // forgets the kind of dir
}

// WasRemoved implements chunkstore.Registry.
func (r diskRegistry) WasRemoved(ctx context.Context, dir string) (bool, error) {
	if err := r.lock(ctx); err != nil {
		return false, err
	}
	defer r.mu.Unlock()
	return slices.Contains(r.record.Removed, dir), nil
}

// change calls edit on a copy of the record, and puts the copy into use once it is saved. The copy is shallow, so
// edit must replace slices rather than change their elements.
func (r diskRegistry) change(ctx context.Context, edit func(*serverdir.Record)) error {
	if err := r.lock(ctx); err != nil {
		return err
	}
	defer r.mu.Unlock()
	changed := *r.record
	if len(changed.DataDirs) == 0 { // none stands for DIR/data
		changed.DataDirs = []string{r.dir.File(serverdir.Data)}
	}
	edit(&changed)
	if err := r.dir.Save(&changed); err != nil {
		return dfs.Errorf(dfs.Unavailable, "the server cannot save the list of its disks: %w", err)
	}
	*r.record = changed
	return nil
}

// lock takes the server's mutex, or fails when ctx ends. A plain Lock could deadlock, because server.Close holds
// the mutex while it waits for the DataNode.
func (r diskRegistry) lock(ctx context.Context) error {
	for !r.mu.TryLock() {
		if dfs.Sleep(ctx, 10*time.Millisecond) != nil {
			return dfs.Errorf(dfs.Unavailable, "the server is busy or stopping; try again")
		}
	}
	return nil
}

// with returns a copy of dirs in which last is moved or added to the end.
func with(dirs []string, last string) []string { return append(without(dirs, []string{last}), last) }

// setKinds notes the kinds of some directories, and forgets those of directories that are not in use.
func setKinds(record *serverdir.Record, given map[string]string) {
	kinds := make(map[string]string)
	maps.Copy(kinds, record.DataDirKinds)
	maps.Copy(kinds, given)
	if len(record.DataDirs) > 0 { // an empty list stands for DIR/data, whose kind must stay
		maps.DeleteFunc(kinds, func(dir, _ string) bool { return !slices.Contains(record.DataDirs, dir) })
	}
	record.DataDirKinds = kinds
}
