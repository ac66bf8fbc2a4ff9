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

// plenty is the most free bytes that are reported, and so what a user is told who may not know the real number. If
// they were told zero, desktop clients would not even try to write.
const plenty = 1 << 50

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

func (r Root) join(name string) (dfs.Path, error) {
	return dfs.ParsePath(path.Join(r.dir.String(), path.Clean("/"+name)))
}

// Resolve returns the path in the cluster for a path of the protocol. Neither ".." nor a symbolic link leads out of
// the root; last says whether a link in the last component will be followed. A link that is made just after this
// call is not seen, so the root is no security boundary: only the grants of the user's key are.
func (r Root) Resolve(ctx context.Context, user User, name string, last bool) (dfs.Path, error) {
	full, err := r.join(name)
	if err != nil || r.dir.IsRoot() || full == r.dir {
		return full, err
	}
	if full, err = user.reach(ctx, full, last); err == nil && !full.Within(r.dir) {
		return dfs.Path{}, dfs.Errorf(dfs.Forbidden, "a symbolic link leads from %.200q out of the directory that this gateway serves", name)
	}
	return full, err
}

// Reach is Resolve for a protocol that compares paths. It also resolves symbolic links when the root is "/", where
// Resolve skips that. If the user may not look at the directories on the way, the links stay in the result.
func (r Root) Reach(ctx context.Context, user User, name string, last bool) (dfs.Path, error) {
	full, err := r.Resolve(ctx, user, name, last)
	if err != nil || !r.dir.IsRoot() || full == r.dir {
		return full, err
	}
	reached, err := user.reach(ctx, full, last)
	if errors.Is(err, fs.ErrPermission) {
		return full, nil
	}
	return reached, err
}

// ReachFile is Reach for a file that may be about to be created. The result free, which costs no further request,
// says that the user can see the parent directory and that the name does not exist in it.
func (r Root) ReachFile(ctx context.Context, user User, name string) (full dfs.Path, free bool, err error) {
	if full, err = r.join(name); err != nil {
		return full, false, err
	}
	direct := client.WithoutLinks(ctx)
	entry, err := user.Lstat(direct, full.String())
	if errors.Is(err, client.ErrNotFound) {
		entry, err = user.Lstat(direct, full.Parent().String())
		free = err == nil && entry.IsDir()
	}
	if dfs.Unanswered(err) || err == nil && entry.Type != client.TypeSymlink { // no response, or no link on the way
		return full, free, err
	}
	full, err = r.Reach(ctx, user, name, true)
	return full, false, err
}

// reach resolves the symbolic links in a path. It follows a link in the last component only if last is set.
func (u User) reach(ctx context.Context, full dfs.Path, last bool) (dfs.Path, error) {
	followed, kept := full, ""
	if !last {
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

// ExplainMissing chooses the error for a download that has found nothing. Clients check a path before they upload,
// so a key that may only upload there is told "not found" for every path. For such a key, ExplainMissing returns
// the NameNodes' rejection. Otherwise it returns missing.
func (u User) ExplainMissing(ctx context.Context, path string, missing error) error {
	if _, err := u.Usage(ctx, path); errors.Is(err, client.ErrForbidden) {
		return err
	}
	return missing
}

// FreeSpace returns how many bytes lie in a directory, and how many more fit.
func (u User) FreeSpace(ctx context.Context, dir dfs.Path) (used, free int64, err error) {
	freeSpace, err := u.Client.Room(ctx, dir.String())
	return freeSpace.UsedBytes, min(freeSpace.FreeBytes, plenty), err
}
