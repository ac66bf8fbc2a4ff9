package transfer

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// simulated is a local tree in which "locked" cannot be read and "mnt" is a mount point. The
// real things depend on who runs the test.
type simulated struct{ *local }

func (t simulated) scan(ctx context.Context, follow bool, visit func(*item) bool, failed func(string, error)) error {
	return t.local.scan(ctx, follow, func(it *item) bool {
		it.mounted = strings.HasPrefix(it.key, "mnt")
		descend := visit(it)
		if descend && it.key == "locked" {
			failed(it.key, fs.ErrPermission)
			return false
		}
		return descend
	}, failed)
}

func TestDeleteSparesWhatWasNotScanned(t *testing.T) {
	for _, test := range []struct {
		name                 string
		options              Options
		source, target, left string
		fails                bool
	}{
		{"an unreadable directory", Options{}, "a locked/b", "a gone locked/b", "a gone locked/b", true},
		{"the same with IgnoreErrors", Options{IgnoreErrors: true}, "a locked/b", "a gone locked/b", "a locked/b", true},
		{"the same when it is excluded", Options{Exclude: []string{"locked"}}, "a locked/b", "a gone locked/b", "a locked/b", false},
		{"the same in the place of a file", Options{IgnoreErrors: true}, "a locked/b", "a locked", "a locked", true},
		{"a mount point in the source", Options{OneFileSystem: true}, "a mnt/new", "a gone mnt/old", "a mnt/old", false},
		{"a mount point in the target", Options{OneFileSystem: true}, "a", "a gone mnt/old", "a mnt/old", false},
		{"a mount point without OneFileSystem", Options{}, "a mnt/new", "a mnt/old", "a mnt/new", false},
	} {
		plant := func(files string) simulated {
			root := t.TempDir()
			for name := range strings.SplitSeq(files, " ") {
				name = filepath.Join(root, name)
				if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, nil, 0o644)); err != nil {
					t.Fatal(err)
				}
			}
			return simulated{newLocal(root, Options{})}
		}
		source, target := plant(test.source), plant(test.target)
		test.options.Existing, test.options.Delete = Overwrite, true
		_, err := newRun(test.options, source, target, func(_ context.Context, j job) (int64, error) {
			return 0, os.WriteFile(target.path(j.to), nil, 0o644)
		}).do(t.Context())
		var left []string
		errWalk := fs.WalkDir(os.DirFS(target.root), top, func(key string, entry fs.DirEntry, err error) error {
			if err == nil && !entry.IsDir() {
				left = append(left, key)
			}
			return err
		})
		if got := strings.Join(left, " "); errWalk != nil || got != test.left || (err != nil) != test.fails {
			t.Errorf("%s: left %q (%v), and ended with %v; want %q", test.name, got, errWalk, err, test.left)
		}
	}
}
