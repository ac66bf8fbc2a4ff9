package transfer

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/posix"
)

// location is what already exists in the cluster where an unprivileged user (not root) uploads an item. It decides
// which owner, group and permissions are stored; see posix.Location.
type location struct {
	origin *item           // the stored entry at its key, or under the name that it had before; nil for none
	owned  bool            // the caller's key owns origin
	claims bool            // the caller's key would own a new file, but origin has another owner
	shared *posix.Metadata // the stored parent directory if new files inherit its group (set-group-ID); else nil
}

// place fills in the location of each item of an unprivileged upload with Preserve. An item's origin is the first
// stored entry of the same type among these: the entry at its key, the entry of its name in the origin of its
// directory, and the entry that it seems to be renamed from. place also reports a notice for the first item whose
// permissions cannot be stored in full.
func (s *scanner) place(ctx context.Context) error {
	t, isRemote := s.target.(*remote)
	if !isRemote || !t.scope.Unprivileged || !s.Preserve || s.wanted[top] == nil {
		return nil
	}
	who, err := admin.New(t.c).Whoami(ctx, admin.Current)
	if err != nil && !dfs.Hidden(err) {
		return err
	}
	shared := make(map[string]*posix.Metadata) // by the key of the directory
	switch above, err := t.c.Stat(ctx, path.Dir(t.path(top))); {
	case err == nil:
		if dir := posix.FromStored(fs.ModeDir, above.Attributes); dir.SharesGroup(s.wanted[top].metadata(), t.scope) {
			shared[".."] = &dir // the directory above the top
		}
	case !isMissing(err) && client.CodeOf(err) != client.ErrForbidden:
		return err
	}
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(s.wanted)), func(key string) bool { return key == top })
	moved, told := s.moved(keys), false // told: the notice below has been given
	for _, key := range slices.Insert(keys, 0, top) {
		it, dir := s.wanted[key], path.Join(key, "..")
		it.location = location{shared: shared[dir]}
		candidates := []*item{s.found[key], moved[key]}
		if above := s.wanted[dir]; above != nil && above.origin != nil {
			candidates = slices.Insert(candidates, 1, s.found[path.Join(above.origin.key, path.Base(key))])
		}
		if i := slices.IndexFunc(candidates, it.isKindOf); i >= 0 {
			it.origin, it.owned = candidates[i], owns(who.Key, candidates[i].stored)
			it.claims = !it.owned && who.Key != nil && who.Key.Unix != nil && it.origin.metadata().UID != posix.NoID
		}
		local, copied := it.metadata(), it.replacing(nil, t.scope)
		if it.unlisted && it.origin != nil { // the top is not in the file list, and keeps its stored metadata
			copied = it.origin.metadata()
		} else if !told && local.Withheld(copied) {
			told = true
			s.notice(t.path(key), fmt.Errorf("files such as %s do not get the wider mode or the ACL that they have here, because their stored owner or group is another; --no-owner stores those too", t.path(key)))
		}
		if it.mode.IsDir() && copied.SharesGroup(local, t.scope) {
			shared[key] = &copied
		}
	}
	return nil
}

// keepingOwner runs the upload of a job. A key with a user ID owns the files that it makes, but not those that it
// copies or overwrites. So to keep the owner of another user's file, the old file is first copied to the staging
// key, and the upload then overwrites that copy.
func (t *remote) keepingOwner(ctx context.Context, j job, upload func() (int64, error)) (sent int64, err error) {
	if !j.claims || !j.staged() { // the upload does not change the owner
		return upload()
	}
	err = t.c.Copy(ctx, t.path(j.key), t.path(j.to), client.Placing{Replace: true})
	if err != nil && !overQuota(err) && !isMissing(err) && client.CodeOf(err) != client.ErrForbidden {
		return 0, err
	}
	if sent, err = upload(); err != nil {
		_ = t.discard(ctx, j.to) // the next run removes what stays
	}
	return sent, err
}

// owns tells whether a key, which may be nil, is the owner of a stored entry.
func owns(key *admin.Key, stored client.Attributes) bool {
	if key == nil {
		return false
	}
	if name, has := stored.Get(dfs.AttrOwnerKey); has {
		return name == path.Join(key.Maker, key.ID)
	}
	uid, _ := stored.Get(dfs.AttrUID)
	return key.Unix != nil && uid == dfs.FormatID(key.Unix.UID)
}

// moved detects renames. It maps keys that only the source has to the stored entries that only the target has and
// that they were probably renamed from. A file is recognized by its size and time, and a directory by its time or
// by its content. keys must be sorted.
func (l *listing) moved(keys []string) map[string]*item {
	type likeness struct {
		kind              fs.FileMode
		size, nanoseconds int64
	}
	likenessOf := func(it *item) likeness {
		if it.mode.IsDir() {
			return likeness{fs.ModeDir, 0, it.mtime.UnixNano()}
		}
		return likeness{it.mode.Type(), it.size, it.mtime.UnixNano()}
	}
	gone := make(map[likeness]*item) // nil if several have it, with different metadata
	for _, key := range slices.Sorted(maps.Keys(l.found)) {
		if old := l.found[key]; l.wanted[key] == nil {
			if other, seen := gone[likenessOf(old)]; !seen {
				gone[likenessOf(old)] = old
			} else if other != nil && other.metadata().Compare(old.metadata())|old.metadata().Compare(other.metadata()) != 0 {
				gone[likenessOf(old)] = nil
			}
		}
	}
	moved := make(map[string]*item)
	for _, key := range slices.Backward(keys) { // entries before their directories
		if old := gone[likenessOf(l.wanted[key])]; old != nil && l.found[key] == nil {
			moved[key] = old
		}
		// If an entry has kept its name, and its former directory is gone, that directory was renamed too.
		if old := moved[key]; old != nil && path.Base(old.key) == path.Base(key) && l.wanted[path.Dir(old.key)] == nil {
			moved[path.Dir(key)] = l.found[path.Dir(old.key)]
		}
	}
	return moved
}
