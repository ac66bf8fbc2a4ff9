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

// plenty is the free bytes that somebody is told who may not know them. With none, desktops
// would not even try to write.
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

// Resolve returns the path in the cluster for one of the protocol. Neither ".." nor a symbolic link
// leads out of the root; last says whether a link at the end will be followed. A link that is made
// just after this call is not seen, so what binds a user is the grants of the key.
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

// Reach is Resolve for a protocol that compares paths: also without a root, the result has no link on
// the way, unless the user may not look at the directories there.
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

// ReachFile is Reach for a file that may be created. With no further request, it also tells whether
// the user sees a directory there that lacks the name.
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
	if dfs.Unanswered(err) || err == nil && entry.Type != client.TypeSymlink {
		return full, free, err
	}
	full, err = r.Reach(ctx, user, name, true)
	return full, false, err
}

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

// Name undoes Resolve. What lies outside is the root.
func (r Root) Name(full string) string {
	if rest, ok := strings.CutPrefix(full, strings.TrimSuffix(r.dir.String(), "/")+"/"); ok {
		return "/" + rest
	}
	return "/"
}

// Is tells whether a path in the cluster is the root.
func (r Root) Is(full dfs.Path) bool { return full == r.dir }

// ExplainMissing is for a download that has found nothing. It returns the rejection of a key that may only
// upload there, or else missing. Clients look before they upload, so a look of that key never finds anything.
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
