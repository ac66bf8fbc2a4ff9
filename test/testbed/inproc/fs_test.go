package inproc_test

import (
	"errors"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"
	"testing/fstest"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestFS holds the cluster as a file system to all that package io/fs wants.
func TestFS(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 2)
		files := map[string][]byte{"a.txt": inproc.Content(10, 1), "dir/b.txt": inproc.Content(100, 2), "dir/sub/empty": nil, "dir/sub/ä ö": inproc.Content(300, 3)}
		for name, data := range files {
			inproc.Put(t, c, name, data)
		}
		if err := c.Mkdir(t.Context(), "none"); err != nil {
			t.Fatal(err)
		}
		tree := c.FS(t.Context())
		if err := fstest.TestFS(tree, "a.txt", "dir/b.txt", "dir/sub/empty", "dir/sub/ä ö", "none"); err != nil {
			t.Error(err)
		}
		sub, err := fs.Sub(tree, "dir")
		if err != nil {
			t.Fatal(err)
		}
		if err := fstest.TestFS(sub, "b.txt", "sub/empty"); err != nil {
			t.Errorf("a directory of it: %v", err)
		}
		if found, err := fs.Glob(tree, "*/*.txt"); err != nil || !reflect.DeepEqual(found, []string{"dir/b.txt"}) {
			t.Errorf("%q, %v", found, err)
		}
		for _, name := range []string{"nothing", "a.txt/below", "dir/new\nline"} {
			_, opened := tree.Open(name)
			_, seen := fs.Stat(tree, name)
			if !errors.Is(opened, fs.ErrNotExist) || !errors.Is(seen, fs.ErrNotExist) {
				t.Errorf("%q: %v, %v", name, opened, seen)
			}
		}
		served := httptest.NewRecorder()
		request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/dir/b.txt", nil)
		request.Header.Set("Range", "bytes=90-")
		http.FileServerFS(tree).ServeHTTP(served, request)
		if served.Code != http.StatusPartialContent || served.Body.String() != string(files["dir/b.txt"][90:]) {
			t.Errorf("a range by HTTP: %d, %q", served.Code, served.Body)
		}
	})
}

// What is created can be read by others when it is closed, and at once.
func TestCreate(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 2)
		data := inproc.Content(9<<20, 4) // three chunks
		w, err := c.Create(t.Context(), "/new", client.UploadOptions{})
		if err != nil {
			t.Fatal(err)
		}
		defer w.Abort()
		if _, err := w.Write(data); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Stat(t.Context(), "/new"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("before Close: %v", err)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		inproc.Expect(t, c, "/new", data)
	})
}
