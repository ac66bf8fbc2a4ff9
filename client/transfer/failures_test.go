package transfer

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// faulty is a local tree whose operations ask fault first.
type faulty struct {
	*local
	fault func(operation, key string) error
}

func (t faulty) try(operation, key string, do func() error) error {
	if err := t.fault(operation, key); err != nil {
		return err
	}
	return do()
}

func (t faulty) fingerprint(ctx context.Context, key string) (fingerprint, error) {
	if err := t.fault("read", key); err != nil {
		return fingerprint{}, err
	}
	return t.local.fingerprint(ctx, key)
}

func (t faulty) enter(ctx context.Context, key string, it, old *item) error {
	return t.try("enter", it.key, func() error { return t.local.enter(ctx, key, it, old) })
}

func (t faulty) create(ctx context.Context, key string, it *item, overwrite bool) error {
	return t.try("link", it.key, func() error { return t.local.create(ctx, key, it, overwrite) })
}

func (t faulty) hardLink(ctx context.Context, existing, key string) error {
	return t.try("hard link", existing, func() error { return t.local.hardLink(ctx, existing, key) })
}

func (t faulty) stamp(ctx context.Context, it, old *item) error {
	return t.try("stamp", it.key, func() error { return t.local.stamp(ctx, it, old) })
}

func (t faulty) swap(ctx context.Context, staged string, it, old *item) error {
	return t.try("swap", it.key, func() error { return t.local.swap(ctx, staged, it, old) })
}

func (t faulty) remove(ctx context.Context, key string) error {
	return t.try("remove", key, func() error { return t.local.remove(ctx, key) })
}

// plantTree makes files with one time. A content that begins with "->" is the target of a link.
func plantTree(t *testing.T, files map[string]string, mtime time.Time) string {
	root := t.TempDir()
	for key, content := range files {
		name := filepath.Join(root, key)
		err := os.MkdirAll(filepath.Dir(name), 0o755)
		if target, isLink := strings.CutPrefix(content, "->"); isLink {
			err = errors.Join(err, os.Symlink(target, name))
		} else {
			err = errors.Join(err, os.WriteFile(name, []byte(content), 0o644), os.Chtimes(name, mtime, mtime))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return root
}

// contents describes each entry of a directory with all that is below it.
func contents(t *testing.T, root string) map[string]string {
	all := make(map[string]string)
	err := fs.WalkDir(os.DirFS(root), top, func(key string, entry fs.DirEntry, err error) error {
		if err != nil || key == top {
			return err
		}
		var content []byte
		var target string
		switch entry.Type() {
		case fs.ModeSymlink:
			target, err = os.Readlink(filepath.Join(root, key))
		case 0:
			content, err = os.ReadFile(filepath.Join(root, key))
		}
		first, _, _ := strings.Cut(key, "/")
		all[first] += key + "=" + string(content) + target + " "
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// Each operation of a mirror run fails in turn, or is interrupted. The file "moved" has gone into a
// directory that replaces a file, so the target has its only other copy.
func TestAFailedOperationLosesNothing(t *testing.T) {
	from := plantTree(t, map[string]string{
		"touched": "same", "changed": "new", "added": "new", "link": "->new", "first-name": "linked",
		"now-directory/moved": "precious", "now-directory/link": "->moved", "now-file": "new",
	}, time.Unix(2000, 0))
	if err := os.Link(filepath.Join(from, "first-name"), filepath.Join(from, "second-name")); err != nil {
		t.Fatal(err)
	}
	old := map[string]string{
		"touched": "same", "changed": "old", "link": "->old", "second-name": "old", "now-directory": "old", "now-file/old": "old", "moved": "precious",
	}
	mirror := func(ctx context.Context, to string, fault func(operation, key string) error) error {
		options := Options{Existing: Overwrite, Preserve: true, Delete: true, HardLinks: true}
		source, target := faulty{newLocal(from, options), fault}, faulty{newLocal(to, options), fault}
		_, err := newRun(options, source, target, func(_ context.Context, j job) (int64, error) {
			content, err := os.ReadFile(source.path(j.key))
			if err = cmp.Or(err, fault("copy", j.key)); err != nil {
				return 0, err
			}
			return j.size, os.WriteFile(target.path(j.to), content, 0o644)
		}).do(ctx)
		return err
	}

	var mu sync.Mutex
	steps := make(map[string]bool)
	to := plantTree(t, old, time.Unix(1000, 0))
	before, want := contents(t, to), contents(t, from)
	err := mirror(t.Context(), to, func(operation, key string) error {
		mu.Lock()
		defer mu.Unlock()
		steps[operation+" "+key] = true
		return nil
	})
	if got := contents(t, to); err != nil || !maps.Equal(got, want) || !steps["swap now-directory"] || !steps["hard link first-name"] {
		t.Fatalf("without a fault: %v, %v, by %v", err, got, steps)
	}

	for _, step := range slices.Sorted(maps.Keys(steps)) {
		for _, interrupted := range []bool{false, true} {
			to := plantTree(t, old, time.Unix(1000, 0))
			ctx, cancel := context.WithCancel(t.Context())
			err := mirror(ctx, to, func(operation, key string) error {
				if operation+" "+key != step {
					return nil
				}
				if interrupted {
					cancel()
				}
				return errors.New("a fault")
			})
			cancel()
			got := contents(t, to)
			if err == nil || got["moved"] != before["moved"] {
				t.Errorf("%s, interrupted %t: the run ends with %v, and leaves %v", step, interrupted, err, got)
			}
			for _, name := range slices.Concat(slices.Collect(maps.Keys(got)), slices.Collect(maps.Keys(before))) {
				isNew := got[name] != "" && got[name] == want[name]
				if !isNew && got[name] != before[name] {
					t.Errorf("%s, interrupted %t: %s is neither old nor new: %q", step, interrupted, name, got[name])
				}
			}
			err = mirror(t.Context(), to, func(string, string) error { return nil })
			if got := contents(t, to); err != nil || !maps.Equal(got, want) {
				t.Errorf("%s, interrupted %t: the next run ends with %v, and leaves %v", step, interrupted, err, got)
			}
		}
	}
}
