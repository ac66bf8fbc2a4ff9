package files

import (
	"cmp"
	"context"
	"path"
	"slices"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// preview predicts for --dry-run whether the NameNode would accept a series of changes. Its
// methods return the error code that the real request would get. It cannot see a quota above the
// caller's grants.
type preview struct {
	c       *client.Client
	key     *admin.Key // nil for the operator, and where nobody is checked
	grants  []dfs.Grant
	removed map[dfs.Path]bool      // by the changes so far
	growth  map[dfs.Path]dfs.Usage // of directories, likewise
}

func newPreview(ctx context.Context, c *client.Client) (*preview, error) {
	p := &preview{c: c, removed: make(map[dfs.Path]bool), growth: make(map[dfs.Path]dfs.Usage)}
	who, err := admin.New(c).Whoami(ctx, admin.Current)
	if p.key = who.Key; p.key != nil {
		p.grants, err = dfs.ParseGrants(p.key.Grants)
	}
	return p, unlessMissing(err) // a NameNode from before access control has no such route
}

func (p *preview) may(right dfs.Right, at dfs.Path) bool {
	if p.key == nil {
		return true
	}
	full, err := dfs.ParsePath(path.Join("/", p.key.Root, at.String()))
	return err == nil && slices.ContainsFunc(p.grants, func(g dfs.Grant) bool { return g.Includes(dfs.Grant{Right: right, Path: full}) })
}

// demand checks that the caller may change a path.
func (p *preview) demand(right dfs.Right, at dfs.Path) error {
	switch {
	case !p.may(right, at):
		return dfs.Errorf(dfs.Forbidden, "key %s may not do this; it needs the grant %s:%s", p.key.ID, right, at)
	case slices.Contains(at.Names(), dfs.SnapshotDir):
		return dfs.Errorf(dfs.Invalid, "%s is in a snapshot, and nothing in it can be changed", at)
	}
	return nil
}

// resolve follows the links in the parent directories of a path, as a change does.
func (p *preview) resolve(ctx context.Context, at dfs.Path) (dfs.Path, error) {
	dir, err := p.c.RealPath(ctx, at.Parent().String())
	if err != nil {
		return at, err
	}
	return dfs.ParsePath(path.Join(dir, at.Name()))
}

// node is an entry with its usage, which for a directory is that of all below it.
type node struct {
	client.Entry
	path  dfs.Path
	usage client.Usage
}

func (p *preview) find(ctx context.Context, at dfs.Path) (n node, err error) {
	if n.Entry, err = p.c.Lstat(ctx, at.String()); err != nil {
		return n, err
	}
	if n.path, err = dfs.ParsePath(n.Path); err != nil {
		return n, err
	}
	for above := n.path; !above.IsRoot(); above = above.Parent() {
		if p.removed[above] {
			return n, dfs.Errorf(dfs.NotFound, "there is no %s", at)
		}
	}
	n.usage, err = usageOf(ctx, p.c, n.Entry)
	return n, err
}

func (p *preview) demandRemoval(n node) error {
	if err := p.demand(dfs.RightWrite, n.path); err != nil || n.usage.Quota == (client.Quota{}) || p.may(dfs.RightOwn, n.path.Parent()) {
		return err
	}
	return dfs.Errorf(dfs.Forbidden, "key %s may not remove or move %s, which has a quota; that needs own on a directory above it, or admin", p.key.ID, n.path)
}

func (p *preview) requireEmpty(ctx context.Context, n node) error {
	if !n.IsDir() {
		return nil
	}
	for entry, err := range p.c.List(ctx, n.Path) {
		if err != nil {
			return err
		}
		if child, err := n.path.Join(entry.Name); err != nil || !p.removed[child] {
			return cmp.Or[error](err, dfs.Errorf(dfs.NotEmpty, "%s is not empty", n.path))
		}
	}
	return nil
}

func requireNoSnapshots(n node) error {
	if n.usage.Snapshots == 0 {
		return nil
	}
	return dfs.Errorf(dfs.Conflict, "%s holds snapshots (%d); remove them first with 'dfs snapshot rm', or move it to the trash", n.path, n.usage.Snapshots)
}

// delete predicts Client.Delete.
func (p *preview) delete(ctx context.Context, at dfs.Path, options client.DeleteOptions) error {
	n, err := p.find(ctx, at)
	if err == nil {
		err = p.demandRemoval(n)
	}
	if err == nil && !options.Recursive {
		err = p.requireEmpty(ctx, n)
	}
	if err == nil && options.Permanent {
		err = requireNoSnapshots(n)
	}
	if err == nil {
		p.removed[n.path] = true
	}
	return err
}

// rename predicts Client.RenameWith.
func (p *preview) rename(ctx context.Context, from, to dfs.Path, replace bool) error {
	n, errFrom := p.find(ctx, from)
	to, errTo := p.resolve(ctx, to)
	if err := cmp.Or(errFrom, errTo); err != nil {
		return err
	}
	if err := cmp.Or(p.demandRemoval(n), p.demand(dfs.RightWrite, to)); err != nil || to == n.path {
		return err
	}
	if to.Within(n.path) {
		return dfs.Errorf(dfs.Invalid, "%s cannot be moved into itself", from)
	}
	if _, err := p.c.Stat(ctx, to.Parent().String()); err != nil {
		return err
	}
	if err := p.place(ctx, n, to, replace, true); err != nil {
		return err
	}
	p.removed[n.path] = true
	return nil
}

// copy predicts Client.CopyAll.
func (p *preview) copy(ctx context.Context, from, to dfs.Path, replace bool) error {
	n, errFrom := p.find(ctx, from)
	to, errTo := p.resolve(ctx, to)
	if err := cmp.Or(errFrom, errTo); err != nil {
		return err
	}
	if err := p.demand(dfs.RightAdd, to); err != nil {
		return err
	}
	if to.Within(n.path) {
		return dfs.Errorf(dfs.Invalid, "%s cannot be copied into itself", from)
	}
	return p.place(ctx, n, to, replace, false)
}

// place checks the target of a rename or a copy, and the quotas above it.
func (p *preview) place(ctx context.Context, n node, to dfs.Path, replace, moves bool) error {
	old, err := p.find(ctx, to)
	switch {
	case dfs.CodeOf(err) == dfs.NotFound:
		err = nil
	case err != nil:
	case !replace:
		err = dfs.Errorf(dfs.Exists, "%s exists", to)
	case old.IsDir() && !n.IsDir():
		err = dfs.Errorf(dfs.IsDirectory, "%s is a directory; a file cannot take its place", to)
	case n.IsDir() && !old.IsDir():
		err = dfs.Errorf(dfs.NotDirectory, "%s is not a directory; a directory cannot take its place", to)
	default:
		err = cmp.Or(p.demandRemoval(old), p.requireEmpty(ctx, old), requireNoSnapshots(old))
	}
	if err != nil {
		return err
	}
	growth := dfs.Usage(n.usage.Amount).Plus(dfs.Usage(old.usage.Amount).Negated())
	var growing []dfs.Path
	for dir := to; !dir.IsRoot() && !(moves && n.path.Within(dir.Parent())); {
		dir = dir.Parent()
		u, err := p.c.Usage(ctx, dir.String())
		if err != nil && !dfs.Hidden(err) {
			return err
		}
		used := dfs.Usage(u.Amount).Plus(dfs.Usage(u.Trash)).Plus(p.growth[dir])
		if unit, limit, needed := dfs.Quota(u.Quota).Exceeded(used, growth); unit != "" {
			return dfs.Errorf(dfs.OverQuota, "the quota of %s is %d %s, and this needs at least %d; free space there, or ask for a larger quota", dir, limit, unit, needed)
		}
		growing = append(growing, dir)
	}
	for _, dir := range growing {
		p.growth[dir] = p.growth[dir].Plus(growth)
	}
	return nil
}
