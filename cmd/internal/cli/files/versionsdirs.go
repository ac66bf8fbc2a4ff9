package files

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Directories and symbolic links have no versions. This file deals with those that are in the way of a restore.

// directoriesOf returns the keys of the directories that the keys of some steps lie in.
func directoriesOf(steps []client.VersionStep) map[string]bool {
	dirs := make(map[string]bool)
	for _, s := range steps {
		for i, char := range s.Key {
			if char == '/' {
				dirs[s.Key[:i]] = true
			}
		}
	}
	return dirs
}

// removeEmptied removes the directories that removals have left empty, deepest first. It keeps those in needed,
// into which files are restored, and those above v.key.
func (v versioned) removeEmptied(ctx context.Context, removals []client.VersionStep, needed map[string]bool) error {
	top := strings.TrimSuffix(v.key, "/")
	for _, key := range slices.Backward(slices.Sorted(maps.Keys(directoriesOf(removals)))) {
		if needed[key] || len(key) < len(top) {
			continue
		}
		if err := v.removeIfEmpty(ctx, key); err != nil {
			return err
		}
	}
	return nil
}

// checkNoSymlink refuses a key if a symbolic link has its name, or that of a directory above it. The restored
// file would appear under a substitute name (an alias), and a link that is replaced would be lost, since links
// have no versions.
func (v versioned) checkNoSymlink(ctx context.Context, key string) error {
	names := strings.Split(key, "/")
	for i := range names {
		prefix := strings.Join(names[:i+1], "/")
		kind, err := v.typeOf(ctx, prefix)
		if err != nil {
			return err
		}
		if kind == client.TypeSymlink {
			return symlinkInTheWay(v.dir + "/" + prefix)
		}
	}
	return nil
}

func symlinkInTheWay(name string) error {
	return dfs.Errorf(dfs.IsSymlink, "the symbolic link %s is in the way; move or remove it, and restore again", display.Quoted(name))
}

// freeName removes a tree of empty directories that has the name of a key. It refuses one that
// only symbolic links keep from being empty.
func (v versioned) freeName(ctx context.Context, key string) error {
	if found, err := v.isDirectory(ctx, key); err != nil || !found {
		return err
	}
	keys, symlink := []string{key}, ""
	for e, err := range v.client.Walk(ctx, v.dir+"/"+key, client.WalkOptions{}) {
		switch {
		case err != nil:
			return err
		case e.IsDir():
			keys = append(keys, strings.TrimPrefix(e.Path, v.dir+"/"))
		case e.Type == client.TypeSymlink:
			symlink = e.Path
		default:
			return nil // the directory holds a file, so it stays
		}
	}
	if symlink != "" {
		return symlinkInTheWay(symlink)
	}
	slices.Sort(keys)
	for _, key := range slices.Backward(keys) {
		if err := v.removeIfEmpty(ctx, key); err != nil {
			return err
		}
	}
	return nil
}

func (v versioned) isDirectory(ctx context.Context, key string) (bool, error) {
	kind, err := v.typeOf(ctx, key)
	return kind == client.TypeDirectory, err
}

// typeOf returns the type of what has the name of a key; "" for nothing.
func (v versioned) typeOf(ctx context.Context, key string) (string, error) {
	name := v.dir + "/" + key
	if _, err := dfs.ParsePath(name); err != nil || path.Clean(name) != name {
		return "", nil // the key is no path
	}
	e, err := v.client.Lstat(ctx, name)
	if dfs.Hidden(err) || dfs.CodeOf(err) == dfs.NotFound || dfs.CodeOf(err) == dfs.NotDirectory {
		return "", nil
	} else if err != nil {
		return "", err
	}
	return e.Type, nil
}

// removeIfEmpty removes the directory of a key if it is empty. It keeps a directory that is an S3 object itself
// ("key/"), or that the cluster refuses to remove.
func (v versioned) removeIfEmpty(ctx context.Context, key string) error {
	if found, err := v.isDirectory(ctx, key); err != nil || !found {
		return err
	}
	if o, err := v.Stat(ctx, key+"/", ""); !o.DeleteMarker && dfs.CodeOf(err) != dfs.NotFound && dfs.CodeOf(err) != dfs.NoSuchKey {
		return err
	}
	err := v.client.Remove(ctx, v.dir+"/"+key)
	if dfs.CodeOf(err) == dfs.NotEmpty || concernsOneKey(err) {
		return nil
	}
	return err
}
