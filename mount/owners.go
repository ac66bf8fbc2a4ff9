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
func ownershipAbove(ctx context.Context, c *client.Client, root string) (above inodes.Ownership, _ error) {
	for dir := root; dir != "/" && !above.Complete(); {
		dir = path.Dir(dir)
		entry, err := c.Stat(ctx, dir)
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

// storedOwner returns the owner of a node in the IDs of the cluster: its own, else the inherited one, else fallback.
func storedOwner(v inodes.View, fallback fuse.Owner) fuse.Owner {
	uid := parseNumber(v.Above.UID, 10, fallback.Uid)
	gid := parseNumber(v.Above.GID, 10, fallback.Gid)
	return fuse.Owner{
		Uid: numericAttribute(v.Entry, dfs.AttrUID, 10, uid),
		Gid: numericAttribute(v.Entry, dfs.AttrGID, 10, gid),
	}
}

// shownMode returns the mode that programs see. That is the stored mode, except for an upload that inherits its group
// from a set-group-ID directory. That group gets the owner's rights to the upload, as far as the group has those
// rights in the directory. An upload that has an ACL, or that its group may not read, stays as it is.
func shownMode(v inodes.View) uint32 {
	mode := modeOf(v.Entry)
	dirMode := parseNumber(v.Above.GroupMode, 8, 0) // 0 if nothing is inherited
	if dirMode&syscall.S_ISGID == 0 || v.Type == client.TypeSymlink {
		return mode
	}
	_, hasUID := v.Attributes.Get(dfs.AttrUID)
	_, hasGID := v.Attributes.Get(dfs.AttrGID)
	isUpload := !hasUID && !hasGID
	restricted := mode&syscall.S_IRGRP == 0 || aclOf(v.Entry, xattrAccessACL) != nil
	if !isUpload || restricted {
		return mode
	}
	return dfs.UnixMode(dfs.SharedMode(v.IsDir(), fileMode(mode), fileMode(dirMode)))
}

func changesRights(set map[string]string) bool {
	return set[dfs.AttrMode] != "" || set[dfs.AttrUID] != "" || set[dfs.AttrGID] != ""
}

// withInherited returns the attributes in set, which may be nil, together with the owner, group and mode that a node
// shows only by inheritance. Those in set take precedence.
func (fs *fileSystem) withInherited(n *node, set map[string]string) map[string]string {
	if !fs.config.InheritOwner {
		return set
	}
	v := fs.nodes.View(n)
	owner := storedOwner(v, fs.owner)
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
	if n == nil || fs.nodes.LastName(n).Dir == dir {
		return nil
	}
	if inherited := fs.withInherited(n, nil); len(inherited) == 0 { // it is computed again below, under the file's lock
		return nil
	}
	f := fs.nodes.FileOf(n)
	if err := f.Take(ctx); err != nil {
		return err
	}
	defer f.Give()
	return fs.setAttributes(ctx, f, fs.withInherited(n, nil))
}
