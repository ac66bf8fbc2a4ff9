package gateway

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// maxFreeSpace caps the free bytes that are reported. A user who may not know the real number is told this one,
// because desktop clients that are told zero do not even try to write.
const maxFreeSpace = 1 << 50

// ChunkRecord is about how many bytes of memory an open file takes for each of its chunks.
const ChunkRecord = 256

// Root is the directory that a protocol shows as "/".
type Root struct{ dir dfs.Path }

// ParseRoot takes "" for "/". Errors: dfs.Invalid.
func ParseRoot(text string) (Root, error) {
	dir, err := dfs.ParsePath(cmp.Or(text, "/"))
	if err != nil {
		return Root{}, dfs.Errorf(dfs.Invalid, "--root must name a directory of the cluster: %w", err)
	}
	return Root{dir}, nil
}

// join returns the path in the cluster for a path of the protocol, without looking at symbolic links.
func (r Root) join(name string) (dfs.Path, error) {
	return dfs.ParsePath(path.Join(r.dir.String(), path.Clean("/"+name)))
}

// Resolve returns the path in the cluster for a path of the protocol. Neither ".." nor a symbolic link leads out of
// the root; followLast says whether a link in the last component will be followed. A link that is made just after
// this call is not seen, so the root is no security boundary: only the grants of the user's key are.
func (r Root) Resolve(ctx context.Context, user User, name string, followLast bool) (dfs.Path, error) {
	full, err := r.join(name)
	if err != nil {
		return full, err
	}
	if r.dir.IsRoot() || full == r.dir { // no link can lead out
		return full, nil
	}
	full, err = user.reach(ctx, full, followLast)
	if err == nil && !full.Within(r.dir) {
		return dfs.Path{}, dfs.Errorf(dfs.Forbidden, "a symbolic link leads from %.200q out of the directory that this gateway serves", name)
	}
	return full, err
}

// Reach is Resolve for a protocol that compares paths. It also resolves symbolic links when the root is "/", where
// Resolve skips that. If the user may not look at the directories on the way, the links stay in the result.
func (r Root) Reach(ctx context.Context, user User, name string, followLast bool) (dfs.Path, error) {
	full, err := r.Resolve(ctx, user, name, followLast)
	if err != nil {
		return full, err
	}
	if !r.dir.IsRoot() || full == r.dir { // Resolve has left no link to follow
		return full, nil
	}
	reached, err := user.reach(ctx, full, followLast)
	if errors.Is(err, fs.ErrPermission) {
		return full, nil
	}
	return reached, err
}

// ReachFile is Reach for a file that may be about to be created; it follows a link in the last component too. If
// absent is true, the user can see the parent directory, and the name does not exist in it. Behind a symbolic link,
// absent is always false, because finding out would cost another request.
func (r Root) ReachFile(ctx context.Context, user User, name string) (full dfs.Path, absent bool, err error) {
	if full, err = r.join(name); err != nil {
		return full, false, err
	}
	// Most paths have no links, so first try without following any.
	direct := client.WithoutLinks(ctx)
	entry, err := user.Lstat(direct, full.String())
	if errors.Is(err, client.ErrNotFound) {
		entry, err = user.Lstat(direct, full.Parent().String())
		absent = err == nil && entry.IsDir()
	}
	if dfs.Unanswered(err) {
		return full, false, err
	}
	if err == nil && entry.Type != client.TypeSymlink {
		return full, absent, nil
	}
	const followLast = true
	full, err = r.Reach(ctx, user, name, followLast)
	return full, false, err
}

// reach resolves the symbolic links in a path. It follows a link in the last component only if followLast is set.
func (u User) reach(ctx context.Context, full dfs.Path, followLast bool) (dfs.Path, error) {
	followed, kept := full, ""
	if !followLast {
		followed, kept = full.Parent(), full.Name()
	}
	reached, err := u.RealPath(ctx, followed.String())
	if err != nil {
		return dfs.Path{}, err
	}
	return dfs.ParsePath(path.Join(reached, kept))
}

// Name undoes Resolve. It returns "/" for a path outside the root.
func (r Root) Name(full string) string {
	if rest, ok := strings.CutPrefix(full, strings.TrimSuffix(r.dir.String(), "/")+"/"); ok {
		return "/" + rest
	}
	return "/"
}

// Is tells whether a path in the cluster is the root.
func (r Root) Is(full dfs.Path) bool { return full == r.dir }

// ExplainMissing chooses the error for a download that has found nothing. To a key that may only upload, the
// NameNodes report every path as not found, because clients check a path before they upload. For such a key,
// ExplainMissing returns the NameNodes' rejection of a read. Otherwise it returns the error notFound.
func (u User) ExplainMissing(ctx context.Context, path string, notFound error) error {
	if _, err := u.Usage(ctx, path); errors.Is(err, client.ErrForbidden) {
		return err
	}
	return notFound
}

// FreeSpace returns how many bytes lie in a directory, and how many more fit.
func (u User) FreeSpace(ctx context.Context, dir dfs.Path) (used, free int64, err error) {
	freeSpace, err := u.Client.Room(ctx, dir.String())
	return freeSpace.UsedBytes, min(freeSpace.FreeBytes, maxFreeSpace), err
}
