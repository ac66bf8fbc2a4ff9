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

// directoriesOf returns the set of all directories above the keys of the steps: "a" and "a/b" for the key "a/b/c".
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
		aboveTop := len(key) < len(top) // every key here is an ancestor of top, top itself, or below it
		if needed[key] || aboveTop {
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

// freeName makes way for the restore of a key whose name a directory has. It removes the directory if nothing but
// directories is below it. If there is a file, the directory stays. If there are only symbolic links, freeName fails.
func (v versioned) freeName(ctx context.Context, key string) error {
	if found, err := v.isDirectory(ctx, key); err != nil || !found {
		return err
	}
	dirs := []string{key} // the keys of the directory and of those below it
	symlink := ""         // the path of any symbolic link below it
	for e, err := range v.client.Walk(ctx, v.dir+"/"+key, client.WalkOptions{}) {
		switch {
		case err != nil:
			return err
		case e.IsDir():
			dirs = append(dirs, strings.TrimPrefix(e.Path, v.dir+"/"))
		case e.Type == client.TypeSymlink:
			symlink = e.Path
		default:
			return nil // the directory holds a file, so it stays
		}
	}
	if symlink != "" {
		return symlinkInTheWay(symlink)
	}
	slices.Sort(dirs)
	for _, dir := range slices.Backward(dirs) { // children before their parents
		if err := v.removeIfEmpty(ctx, dir); err != nil {
			return err
		}
	}
	return nil
}

func (v versioned) isDirectory(ctx context.Context, key string) (bool, error) {
	kind, err := v.typeOf(ctx, key)
	return kind == client.TypeDirectory, err
}

// typeOf returns the type of the entry at the path of a key, or "" if the caller can see no entry there.
func (v versioned) typeOf(ctx context.Context, key string) (string, error) {
	name := v.dir + "/" + key
	if _, err := dfs.ParsePath(name); err != nil || path.Clean(name) != name {
		return "", nil // a key like "a//b" is no valid path, so no entry has that name
	}
	e, err := v.client.Lstat(ctx, name)
	if dfs.Hidden(err) || missing(err) {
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
	const currentVersion = ""
	object, err := v.Stat(ctx, key+"/", currentVersion)
	noObject := object.DeleteMarker || dfs.CodeOf(err) == dfs.NotFound || dfs.CodeOf(err) == dfs.NoSuchKey
	if !noObject {
		return err // nil if the object exists
	}
	err = v.client.Remove(ctx, v.dir+"/"+key)
	if dfs.CodeOf(err) == dfs.NotEmpty || concernsOneKey(err) {
		return nil
	}
	return err
}
