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
	ctx = context.WithoutCancel(ctx) // another run would not find the item again
	m := merger{r, item, to, path.Join(to, "restored-"+strings.TrimLeft(item.ID, "0"))}
	err := r.client.Restore(ctx, item.ID, m.staging)
	if code := dfs.CodeOf(err); code == dfs.Invalid || code == dfs.CrossDevice { // as in a versioned bucket; the message would be about the staging directory
		err = dfs.Errorf(dfs.Conflict, "%s exists, and the deleted one cannot be merged into it; restore that under another name", to)
	}
	if err != nil {
		return err
	}
	for taken := []string{""}; len(taken) > 0 && err == nil; { // a stack of paths that exist on both sides; "" is the top
		rest := taken[len(taken)-1]
		var more []string
		if more, err = m.moveContent(ctx, rest); concernsOne(err) { // a rejection stops only this directory
			m.report(rest, 0, err)
			err = nil
		}
		taken = append(taken[:len(taken)-1], more...)
	}
	if err == nil {
		err = m.dropStaging(ctx)
	}
	if err != nil {
		return dfs.Errorf(dfs.CodeOf(err), "what is left of %s is in %s: %w", item.Path, m.staging, err)
	}
	return nil
}

// moveContent moves the entries of one staged directory to the existing one. rest is the directory's path below the
// top, like "/sub". It returns the paths that exist on both sides, which the caller merges in turn.
func (m merger) moveContent(ctx context.Context, rest string) (taken []string, _ error) {
	deleted, err := m.client.Lstat(ctx, m.staging+rest)
	present, failure := m.client.Lstat(ctx, m.to+rest)
	switch {
	case err != nil || failure != nil:
		return nil, cmp.Or(err, failure)
	case !deleted.IsDir() || !present.IsDir():
		return nil, dfs.Errorf(dfs.Exists, "%s exists", m.to+rest)
	case wouldExpose(deleted, present):
		return nil, dfs.Errorf(dfs.Forbidden, "%s was private, and has other permissions now", m.to+rest)
	}
	config, err := m.client.Bucket(m.staging + rest).Config(ctx)
	if err != nil {
		return nil, err
	}
	if config.Versioning != "" { // its versions would stay behind
		return nil, dfs.Errorf(dfs.Conflict, "%s exists, and a bucket with versions comes back only whole, under another name", m.to+rest)
	}
	var paths []string
	isDir := make(map[string]bool)
	for e, err := range m.client.Walk(ctx, m.staging+rest, client.WalkOptions{Shallow: true}) {
		if err != nil {
			return nil, err
		}
		name := path.Join("/", rest, e.Name)
		paths, isDir[name] = append(paths, name), e.IsDir()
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
			if err != nil && !concernsOne(err) {
				return err
			}
			if exists[i] = dfs.CodeOf(err) == dfs.Exists; !exists[i] {
				m.report(name, files, err)
			}
			return nil
		})
	}
	err = group.Wait()
	for i, name := range paths {
		if exists[i] {
			taken = append(taken, name)
		}
	}
	return taken, err
}

func (m merger) countFiles(ctx context.Context, rest string, isDir bool) (int64, error) {
	if !isDir {
		return 1, nil
	}
	used, err := m.client.Usage(ctx, m.staging+rest)
	return used.Files, err
}

// wouldExpose tells whether others could read in the present directory what the deleted one has hidden.
func wouldExpose(deleted, present client.Entry) bool {
	return deleted.Mode().Perm()&0o005 != 0o005 && slices.ContainsFunc( // 0o005: others may list and enter it
		[]string{dfs.AttrMode, dfs.AttrUID, dfs.AttrGID, dfs.AttrOwnerKey, dfs.AttrAccessACL},
		func(name string) bool {
			was, _ := deleted.Attributes.Get(name)
			is, _ := present.Attributes.Get(name)
			return was != is
		})
}

// report passes one part of the item on to Report, and records it if it has come back.
func (m merger) report(rest string, files int64, err error) {
	part := m.item
	part.Path += rest
	part.Files = files
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil {
		m.trees[part.Path] = part.ID
	} else {
		err = dfs.Errorf(dfs.Conflict, "%s; the deleted one is in the trash, in %s", dfs.MessageOf(err), m.staging)
	}
	m.Report(part, m.to+rest, err)
}

// dropStaging deletes the staging directory: permanently if only empty directories are left, else into the trash.
func (m merger) dropStaging(ctx context.Context) error {
	left, err := m.client.Usage(ctx, m.staging)
	if err != nil {
		return err
	}
	return m.client.Delete(ctx, m.staging, client.DeleteOptions{Recursive: true, Permanent: left.Files == 0 && left.Snapshots == 0})
}
