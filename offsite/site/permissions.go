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

// Other users can read the cluster while a restore runs. So a directory gets its owner, mode and ACLs before anything
// is written into it.

// isCreatedBeforeEntries tells whether a directory is created on its own. An implicit directory without bucket
// settings or permissions is not: it appears with its first entry.
func isCreatedBeforeEntries(dir *archive.Entry) bool {
	return !dir.Implicit || dir.Bucket != nil || dir.Attributes.HasPermissions()
}

// makeParents creates dir, which is above d.Path, and any missing directory above dir. The function parents chooses
// their permissions.
func (d *Destination) makeParents(ctx context.Context, dir string, parents offsite.Parents) error {
	_, err := d.Client.Lstat(ctx, dir)
	missing := dfs.CodeOf(err) == dfs.NotFound && dir != "/"
	if !missing {
		if dfs.Hidden(err) { // the key need not be able to read what is above d.Path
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
	if dfs.CodeOf(err) != dfs.Forbidden {
		return err
	}
	// The key has no grant on dir. The cluster still creates dir together with what is below it, but without these
	// permissions. That is an error only if the directory was private in the archive.
	if archived && posix.FromStored(fs.ModeDir, permissions).Private() {
		return err
	}
	return nil
}

// restrictExisting gives a private directory its archived permissions at once, in case the directory existed before
// the restore. Otherwise it would get them only from Finish, after its entries are written.
func (d *Destination) restrictExisting(ctx context.Context, name string, dir *archive.Entry) error {
	isStage := dir.MTime.IsZero() // makeStage passes an empty entry
	if d.empty || isStage || !posix.FromStored(fs.ModeDir, dir.Attributes).Private() {
		return nil
	}
	there, err := d.Client.Lstat(ctx, name)
	if err != nil || packed(there.Attributes).Permissions() == dir.Attributes.Permissions() {
		return err
	}
	permissions := maps.Collect(dir.Attributes.Permissions().All())
	return d.setAttributes(ctx, there, dir, permissions, d.Force)
}

// setAttributes sets values as attributes of there, the existing directory in the place of dir. Without replace, it
// overwrites no attribute except the modification time. With replace, it also removes the POSIX ACLs that the archived
// directory did not have.
func (d *Destination) setAttributes(ctx context.Context, there client.Entry, dir *archive.Entry, values map[string]string, replace bool) error {
	change := client.AttributeChange{Inode: there.Inode}
	for name := range there.Attributes.All() {
		isPOSIXACL := name == dfs.AttrAccessACL || name == dfs.AttrDefaultACL
		switch {
		case !replace && name != dfs.AttrMTime:
			delete(values, name)
		case isPOSIXACL && dir.Attributes.HasPermissions(): // an ACL that is in values too is then set again
			change.Remove = append(change.Remove, name)
		}
	}
	var err error
	if change.Set, err = client.NewAttributes(values); err != nil {
		return err
	}
	if len(values) == 0 && change.Remove == nil {
		return nil
	}
	return d.Client.SetAttributes(ctx, there.Path, change)
}
