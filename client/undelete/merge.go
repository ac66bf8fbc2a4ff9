package undelete

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// merger restores a directory that was deleted in one piece, and whose name is a directory again. An item can leave
// the trash only as a whole, so the merger restores it to a staging directory inside the existing one, and then
// moves its entries up.
type merger struct {
	*folderRun
	item        client.Trashed
	to, staging string // the existing directory, and the temporary one inside it
}

// merge restores item into the existing directory to. Entries that cannot be moved there return to the trash, under
// the path of the staging directory.
func (r *folderRun) merge(ctx context.Context, item client.Trashed, to string) error {
	// A merge must run to its end: once the item has left the trash, another run would not find it.
	ctx = context.WithoutCancel(ctx)
	staging := path.Join(to, "restored-"+strings.TrimLeft(item.ID, "0"))
	m := merger{folderRun: r, item: item, to: to, staging: staging}
	err := r.client.Restore(ctx, item.ID, m.staging)
	if code := dfs.CodeOf(err); code == dfs.Invalid || code == dfs.CrossDevice {
		// This happens in a versioned bucket, for example. The cluster's message would name the staging directory.
		err = dfs.Errorf(dfs.Conflict, "%s exists, and the deleted one cannot be merged into it; restore that under another name", to)
	}
	if err != nil {
		return err
	}
	err = m.moveAll(ctx)
	if err == nil {
		err = m.dropStaging(ctx)
	}
	if err != nil {
		return dfs.Errorf(dfs.CodeOf(err), "what is left of %s is in %s: %w", item.Path, m.staging, err)
	}
	return nil
}

// moveAll moves what it can from the staging directory to the existing one, and descends where a name is on both sides.
func (m merger) moveAll(ctx context.Context) error {
	pending := []string{""} // a stack of subpaths that exist on both sides; "" is the top
	for len(pending) > 0 {
		subpath := pending[len(pending)-1]
		pending = pending[:len(pending)-1]
		conflicts, err := m.moveContent(ctx, subpath)
		if isFileRejection(err) { // it stops only this directory
			m.report(subpath, 0, err)
		} else if err != nil {
			return err
		}
		pending = append(pending, conflicts...)
	}
	return nil
}

// moveContent moves the entries of one staged directory to the existing one. subpath is the directory's path below the
// top, like "/sub". It returns the subpaths of the entries that exist on both sides, which the caller merges in turn.
func (m merger) moveContent(ctx context.Context, subpath string) (conflicts []string, _ error) {
	deleted, errDeleted := m.client.Lstat(ctx, m.staging+subpath)
	present, errPresent := m.client.Lstat(ctx, m.to+subpath)
	switch {
	case errDeleted != nil || errPresent != nil:
		return nil, cmp.Or(errDeleted, errPresent)
	case !deleted.IsDir() || !present.IsDir():
		return nil, dfs.Errorf(dfs.Exists, "%s exists", m.to+subpath)
	case wouldExpose(deleted, present):
		return nil, dfs.Errorf(dfs.Forbidden, "%s was private, and has other permissions now", m.to+subpath)
	}
	config, err := m.client.Bucket(m.staging + subpath).Config(ctx)
	if err != nil {
		return nil, err
	}
	if config.Versioning != "" { // its versions would stay behind
		return nil, dfs.Errorf(dfs.Conflict, "%s exists, and a bucket with versions comes back only whole, under another name", m.to+subpath)
	}
	var paths []string
	isDir := make(map[string]bool)
	for e, err := range m.client.Walk(ctx, m.staging+subpath, client.WalkOptions{Shallow: true}) {
		if err != nil {
			return nil, err
		}
		name := path.Join("/", subpath, e.Name)
		paths = append(paths, name)
		isDir[name] = e.IsDir()
	}
	group, stopped := errgroup.WithContext(ctx)
	group.SetLimit(atOnce)
	exists := make([]bool, len(paths))
	for i, name := range paths {
		if stopped.Err() != nil {
			break
		}
		group.Go(func() error {
			files, err := m.countFiles(ctx, name, isDir[name])
			if err == nil {
				err = m.client.Rename(ctx, m.staging+name, m.to+name)
			}
			if err != nil && !isFileRejection(err) {
				return err
			}
			if dfs.CodeOf(err) == dfs.Exists {
				exists[i] = true
			} else {
				m.report(name, files, err)
			}
			return nil
		})
	}
	err = group.Wait()
	for i, name := range paths {
		if exists[i] {
			conflicts = append(conflicts, name)
		}
	}
	return conflicts, err
}

func (m merger) countFiles(ctx context.Context, subpath string, isDir bool) (int64, error) {
	if !isDir {
		return 1, nil
	}
	used, err := m.client.Usage(ctx, m.staging+subpath)
	return used.Files, err
}

// wouldExpose tells whether others could read in the present directory what the deleted one has hidden.
func wouldExpose(deleted, present client.Entry) bool {
	const othersListAndEnter = 0o005
	if deleted.Mode().Perm()&othersListAndEnter == othersListAndEnter { // it has hidden nothing
		return false
	}
	differs := func(attribute string) bool {
		was, _ := deleted.Attributes.Get(attribute)
		is, _ := present.Attributes.Get(attribute)
		return was != is
	}
	permissions := []string{dfs.AttrMode, dfs.AttrUID, dfs.AttrGID, dfs.AttrOwnerKey, dfs.AttrAccessACL}
	return slices.ContainsFunc(permissions, differs)
}

// report passes one part of the item on to Report, and records it if it has come back.
func (m merger) report(subpath string, files int64, err error) {
	part := m.item
	part.Path += subpath
	part.Files = files
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil {
		m.trees[part.Path] = part.ID
	} else {
		err = dfs.Errorf(dfs.Conflict, "%s; the deleted one is in the trash, in %s", dfs.MessageOf(err), m.staging)
	}
	m.Report(part, m.to+subpath, err)
}

// dropStaging deletes the staging directory: permanently if only empty directories are left, else into the trash.
func (m merger) dropStaging(ctx context.Context) error {
	left, err := m.client.Usage(ctx, m.staging)
	if err != nil {
		return err
	}
	empty := left.Files == 0 && left.Snapshots == 0
	return m.client.Delete(ctx, m.staging, client.DeleteOptions{Recursive: true, Permanent: empty})
}
