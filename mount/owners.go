//go:build linux

package mount

import (
	"context"
	"errors"
	"maps"
	"path"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// A file that was uploaded, and not created through a mount, has no owner. With Config.InheritOwner it shows the
// owner of the directory above it, which would change when the file moves. So the mount stores the owner that it has
// shown as soon as a program relies on it: when the program changes the mode, the owner or the group, or gives the
// file a name in another directory.

// ownershipAbove returns what the root of a mount inherits from the directories above it that its key can see.
func (fs *fileSystem) ownershipAbove(ctx context.Context, root string) (above inodes.Ownership, _ error) {
	for dir := root; dir != "/" && !above.Complete(); {
		dir = path.Dir(dir)
		entry, err := fs.c.Stat(ctx, dir)
		if errors.Is(err, client.ErrForbidden) || missing(err) {
			continue
		}
		if err != nil {
			return above, err
		}
		above.Add(entry.Attributes)
	}
	return above, nil
}

// storedOwner returns the owner of a node in the IDs of the cluster.
func (fs *fileSystem) storedOwner(v inodes.View) fuse.Owner {
	return fuse.Owner{
		Uid: number(v.Entry, dfs.AttrUID, 10, parseNumber(v.Above.UID, 10, fs.owner.Uid)),
		Gid: number(v.Entry, dfs.AttrGID, 10, parseNumber(v.Above.GID, 10, fs.owner.Gid)),
	}
}

// shownMode shares an upload with the group of the set-group-ID directory from which it inherits: that group gets
// the owner's rights, as far as it has them in that directory. An upload that keeps its group out stays as it is.
func shownMode(v inodes.View) uint32 {
	mode := modeOf(v.Entry)
	dirMode := parseNumber(v.Above.GroupMode, 8, 0) // 0 if nothing is inherited
	if dirMode&syscall.S_ISGID == 0 || v.Type == client.TypeSymlink {
		return mode
	}
	_, hasUID := v.Attributes.Get(dfs.AttrUID)
	_, hasGID := v.Attributes.Get(dfs.AttrGID)
	if hasUID || hasGID || mode&syscall.S_IRGRP == 0 || aclOf(v.Entry, xattrAccessACL) != nil {
		return mode
	}
	return dfs.UnixMode(dfs.SharedMode(v.IsDir(), fileMode(mode), fileMode(dirMode)))
}

func changesRights(set map[string]string) bool {
	return set[dfs.AttrMode] != "" || set[dfs.AttrUID] != "" || set[dfs.AttrGID] != ""
}

// withInherited returns a change of attributes, which may be nil, that also stores what a node has inherited.
func (fs *fileSystem) withInherited(n *node, set map[string]string) map[string]string {
	if !fs.config.InheritOwner {
		return set
	}
	v := fs.nodes.View(n)
	owner := fs.storedOwner(v)
	all := make(map[string]string)
	if _, has := v.Attributes.Get(dfs.AttrUID); !has {
		all[dfs.AttrUID] = decimal(owner.Uid)
	}
	if _, has := v.Attributes.Get(dfs.AttrGID); !has {
		all[dfs.AttrGID] = decimal(owner.Gid)
	}
	if mode := shownMode(v); mode != modeOf(v.Entry) {
		maps.Copy(all, chmod(v.Entry, mode))
	}
	maps.Copy(all, set)
	return all
}

// storeInherited stores the owner and mode that a node has inherited, before the node gets a name in another
// directory, dir. The node may be nil.
func (fs *fileSystem) storeInherited(ctx context.Context, n, dir *node) error {
	if n == nil || fs.nodes.LastName(n).Dir == dir || len(fs.withInherited(n, nil)) == 0 {
		return nil
	}
	f := fs.nodes.FileOf(n)
	if err := f.Take(ctx); err != nil {
		return err
	}
	defer f.Give()
	return fs.setAttributes(ctx, f, fs.withInherited(n, nil))
}
