package site

import (
	"context"
	"io/fs"
	"maps"
	"path"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/posix"
	"github.com/dfs-go/dfs-go/offsite"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// People work while a restore runs. So a directory has its owner, mode and ACLs before anything is in it.

// isCreatedBeforeEntries tells whether a directory is created on its own. An implicit directory without bucket
// settings or permissions is not: it appears with its first entry.
func isCreatedBeforeEntries(dir *archive.Entry) bool {
	return !dir.Implicit || dir.Bucket != nil || dir.Attributes.HasPermissions()
}

// makeParents makes dir, which is above the destination, and what is missing above it.
func (d *Destination) makeParents(ctx context.Context, dir string, parents offsite.Parents) error {
	if _, err := d.Client.Lstat(ctx, dir); dir == "/" || dfs.CodeOf(err) != dfs.NotFound {
		if dfs.Hidden(err) {
			return nil
		}
		return err
	}
	if err := d.makeParents(ctx, path.Dir(dir), parents); err != nil {
		return err
	}
	permissions, archived := parents(d.Path, dir)
	attributes, err := client.NewAttributes(maps.Collect(permissions.All()))
	if err == nil {
		err = d.Client.MkdirWith(ctx, dir, client.MkdirOptions{Parents: true, Attributes: attributes})
	}
	if dfs.CodeOf(err) == dfs.Forbidden && !(archived && posix.FromStored(fs.ModeDir, permissions).Private()) {
		return nil // it is above the grants of the key, and comes with what is below it
	}
	return err
}

// restrictExisting gives a private directory its archived permissions at once, in case the directory existed before
// the restore. Otherwise it would get them only from describe, after its entries are written.
func (d *Destination) restrictExisting(ctx context.Context, name string, dir *archive.Entry) error {
	if d.empty || dir.MTime.IsZero() || !posix.FromStored(fs.ModeDir, dir.Attributes).Private() {
		return nil
	}
	there, err := d.Client.Lstat(ctx, name)
	if err != nil || packed(there.Attributes).Permissions() == dir.Attributes.Permissions() {
		return err
	}
	return d.setAttributes(ctx, there, dir, maps.Collect(dir.Attributes.Permissions().All()), d.Force)
}

// setAttributes sets the attributes in all on the existing directory there. Without replace, it overwrites no
// attribute except the modification time. With replace, it also removes the POSIX ACLs that the archived directory
// did not have.
func (d *Destination) setAttributes(ctx context.Context, there client.Entry, dir *archive.Entry, all map[string]string, replace bool) error {
	change := client.AttributeChange{Inode: there.Inode}
	for name := range there.Attributes.All() {
		switch {
		case !replace && name != dfs.AttrMTime:
			delete(all, name)
		case (name == dfs.AttrAccessACL || name == dfs.AttrDefaultACL) && dir.Attributes.HasPermissions():
			change.Remove = append(change.Remove, name)
		}
	}
	var err error
	if change.Set, err = client.NewAttributes(all); err != nil || len(all) == 0 && change.Remove == nil {
		return err
	}
	return d.Client.SetAttributes(ctx, there.Path, change)
}
