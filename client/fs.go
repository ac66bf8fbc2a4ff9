package client

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"path"

	"github.com/dfs-go/dfs-go/internal/clientcore/namenodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// FS returns the cluster as a file system of package io/fs, which can be read
// until ctx ends: for http.FileServerFS, template.ParseFS, fs.WalkDir and all
// else that takes one. It implements fs.ReadDirFS, fs.StatFS, fs.ReadFileFS,
// fs.ReadLinkFS, fs.SubFS and fs.GlobFS, and its files are Files.
func (c *Client) FS(ctx context.Context) fs.FS { return &tree{c: c, ctx: ctx, root: "/"} }

// tree is a directory as a file system.
type tree struct {
	c    *Client
	ctx  context.Context // of all reading
	root string
}

// at returns the path that a name of package io/fs stands for.
func (t *tree) at(op, name string) (string, error) {
	if !fs.ValidPath(name) {
		return "", &fs.PathError{Op: op, Path: name, Err: fs.ErrInvalid}
	}
	return path.Join(t.root, name), nil
}

// pathError wraps an error in an fs.PathError, and returns nil for nil. A name that the cluster finds invalid, or a
// path that leads through a file, is reported as not existing.
func pathError(op, name string, err error) error {
	if err == nil {
		return nil
	}
	code := CodeOf(err)
	leadsThroughFile := code == ErrNotDirectory && op != "readdir" // for ReadDir, the path itself may be the file
	if code == ErrInvalid || leadsThroughFile {
		err = resultOf(dfs.Errorf(dfs.NotFound, "%s", err))
	}
	return &fs.PathError{Op: op, Path: name, Err: err}
}

// Open implements fs.FS.
func (t *tree) Open(name string) (fs.File, error) {
	at, err := t.at("open", name)
	if err != nil {
		return nil, err
	}
	file, err := t.c.Open(t.ctx, at)
	if err == nil {
		return file, nil
	}
	if CodeOf(err) != ErrIsDirectory {
		return nil, pathError("open", name, err)
	}
	entry, err := t.c.Stat(t.ctx, at)
	if err != nil {
		return nil, pathError("open", name, err)
	}
	return &directory{tree: t, name: name, entry: entry}, nil
}

// Stat implements fs.StatFS.
func (t *tree) Stat(name string) (fs.FileInfo, error) { return t.stat(name, namenodes.FollowLast) }

// Lstat implements fs.ReadLinkFS.
func (t *tree) Lstat(name string) (fs.FileInfo, error) { return t.stat(name, namenodes.KeepLast) }

// ReadLink implements fs.ReadLinkFS.
func (t *tree) ReadLink(name string) (string, error) {
	info, err := t.Lstat(name)
	if err != nil {
		return "", err
	}
	if info.Mode().Type() != fs.ModeSymlink {
		return "", &fs.PathError{Op: "readlink", Path: name, Err: fs.ErrInvalid}
	}
	return info.Sys().(Entry).Target(), nil
}

// stat is Stat if followLast is set, and Lstat otherwise.
func (t *tree) stat(name string, followLast bool) (fs.FileInfo, error) {
	at, err := t.at("stat", name)
	if err != nil {
		return nil, err
	}
	entry, err := t.c.stat(t.ctx, at, followLast)
	if err != nil {
		return nil, pathError("stat", name, err)
	}
	return named{entry.Info(), path.Base(name)}, nil
}

// named is a FileInfo whose Name is the one that the caller has used. For example, the root of a tree is called ".".
type named struct {
	fs.FileInfo
	name string
}

func (n named) Name() string { return n.name }

// ReadDir implements fs.ReadDirFS.
func (t *tree) ReadDir(name string) ([]fs.DirEntry, error) {
	at, err := t.at("readdir", name)
	if err != nil {
		return nil, err
	}
	list := []fs.DirEntry{}
	for entry, err := range t.c.List(t.ctx, at) {
		if err != nil {
			return list, pathError("readdir", name, err)
		}
		list = append(list, fs.FileInfoToDirEntry(entry.Info()))
	}
	return list, nil
}

// ReadFile implements fs.ReadFileFS.
func (t *tree) ReadFile(name string) ([]byte, error) {
	at, err := t.at("read", name)
	if err != nil {
		return nil, err
	}
	var content bytes.Buffer
	_, err = t.c.Download(t.ctx, at, &content, DownloadOptions{Start: func(size int64) { content.Grow(int(size)) }})
	return content.Bytes(), pathError("read", name, err)
}

// Sub implements fs.SubFS.
func (t *tree) Sub(name string) (fs.FS, error) {
	at, err := t.at("sub", name)
	if err != nil {
		return nil, err
	}
	return &tree{c: t.c, ctx: t.ctx, root: at}, nil
}

// globTree is a tree for one call of fs.Glob, which ignores all errors. It records the first real failure, such as
// a timeout, as opposed to an error that only means "no match".
type globTree struct {
	tree    *tree
	failure error
}

func (g *globTree) Open(name string) (fs.File, error) { return g.tree.Open(name) }

func (g *globTree) Stat(name string) (fs.FileInfo, error) {
	info, err := g.tree.Stat(name)
	return info, g.keep(err)
}

func (g *globTree) ReadDir(name string) ([]fs.DirEntry, error) {
	if g.failure != nil { // each further directory would wait for its own timeout
		return nil, g.failure
	}
	entries, err := g.tree.ReadDir(name)
	return entries, g.keep(err)
}

// keep records err if it is the first real failure, and returns it unchanged.
func (g *globTree) keep(err error) error {
	code := CodeOf(err)
	noMatch := errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrInvalid) || code == ErrNotDirectory || code == ErrForbidden
	if !noMatch && g.failure == nil {
		g.failure = err
	}
	return err
}

// Glob implements fs.GlobFS. It lists only directories in which the pattern has a wildcard. Those that
// the key may not read have no matches; if the cluster fails, so does Glob.
func (t *tree) Glob(pattern string) ([]string, error) {
	g := &globTree{tree: t}
	matches, err := fs.Glob(g, pattern)
	if g.failure != nil {
		return nil, g.failure
	}
	return matches, err
}

// directory is an open directory of a tree.
type directory struct {
	tree  *tree
	name  string
	entry Entry
	list  []fs.DirEntry // the entries not yet returned; read at the first ReadDir
	read  bool          // list has been fetched
}

func (d *directory) Stat() (fs.FileInfo, error) {
	return named{d.entry.Info(), path.Base(d.name)}, nil
}

func (d *directory) Close() error { return nil }

func (d *directory) Read([]byte) (int, error) {
	return 0, pathError("read", d.name, resultOf(dfs.Errorf(dfs.IsDirectory, "%s is a directory", d.entry.Path)))
}

// ReadDir implements fs.ReadDirFile.
func (d *directory) ReadDir(count int) ([]fs.DirEntry, error) {
	if !d.read {
		list, err := d.tree.ReadDir(d.name)
		if err != nil {
			return nil, err
		}
		d.list, d.read = list, true
	}
	n := len(d.list)
	if count > 0 {
		if n == 0 {
			return nil, io.EOF
		}
		n = min(n, count)
	}
	page := d.list[:n:n]
	d.list = d.list[n:]
	return page, nil
}
