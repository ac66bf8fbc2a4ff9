package raftdir

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func someImage() Image {
	return Image{
		Index: 1000, Term: 50, ID: "nn1", RaftAddr: "127.0.0.1:7000",
		Write: func(w io.Writer) error { _, err := io.WriteString(w, "state"); return err },
	}
}

// TestSeedIsWholeOrNotThere: wherever it ends, the next try succeeds.
func TestSeedIsWholeOrNotThere(t *testing.T) {
	dir, image := filepath.Join(t.TempDir(), "raft"), someImage()
	crash := errors.New("crash")
	for _, at := range []string{"the log is made", "the snapshot is made"} {
		reached := false
		err := seed(dir, image, func(step string) error {
			if step == at {
				reached = true
				return crash
			}
			return nil
		})
		if !errors.Is(err, crash) || !reached {
			t.Fatalf("%s: %v", at, err)
		}
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
			t.Fatalf("%s, and there is something: %v", at, err)
		}
	}
	failing := image
	failing.Write = func(io.Writer) error { return crash }
	if err := Seed(dir, failing); !errors.Is(err, crash) {
		t.Fatal(err)
	}
	if err := Seed(dir, image); err != nil {
		t.Fatal(err)
	}
	wantCode(t, Seed(dir, image), dfs.Conflict)
	if left, err := filepath.Glob(dir + ".*"); err != nil || len(left) > 0 {
		t.Fatalf("%v, %v", left, err)
	}
	if left, err := Look(dir); err != nil || left.Index != image.Index || left.Term != image.Term || left.Current != image.Term {
		t.Errorf("it holds %+v, %v", left, err)
	}
}

func TestSeedRefusesNonsense(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "raft")
	for what, change := range map[string]func(*Image){
		"no index":   func(i *Image) { i.Index = 0 },
		"no term":    func(i *Image) { i.Term = 0 },
		"no ID":      func(i *Image) { i.ID = "" },
		"no address": func(i *Image) { i.RaftAddr = "somewhere" },
	} {
		image := someImage()
		change(&image)
		if err := Seed(dir, image); dfs.CodeOf(err) != dfs.Invalid {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func TestNewerThan(t *testing.T) {
	for _, test := range []struct {
		a, b Remains
		want bool
	}{
		{Remains{Index: 5, Term: 1}, Remains{Index: 4, Term: 1}, true},
		{Remains{Index: 4, Term: 1}, Remains{Index: 4, Term: 1}, false},
		{Remains{Index: 9, Term: 1}, Remains{Index: 4, Term: 2}, false},
		{Remains{Index: 4, Term: 2}, Remains{Index: 9, Term: 1}, true},
	} {
		if got := test.a.NewerThan(test.b); got != test.want {
			t.Errorf("%+v is newer than %+v: %t", test.a, test.b, got)
		}
	}
}
