package files

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func TestProgressBar(t *testing.T) {
	var none *progress
	none.add(5)
	none.end(nil)
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	for _, size := range []int64{-1, 0, 100} {
		for _, failure := range []error{nil, errors.New("broken")} {
			bar := newProgress(t.Context(), &subcommand.Run{Stderr: null}, "name", size)
			if bar == nil {
				t.Fatal("no bar")
			}
			bar.add(60)
			bar.end(failure) // must return
		}
	}
	if bar := newProgress(t.Context(), &subcommand.Run{Stderr: &bytes.Buffer{}}, "name", 1); bar != nil {
		t.Error("a bar where there is no terminal")
	}
}

func TestShortfall(t *testing.T) {
	for want, r := range map[string]client.UploadResult{
		"stored with 1 of 3 replicas":                              {Chunks: 1, Replication: 3, UnderReplicated: 1, LeastReplicas: 1},
		"stored with 2 of 3 replicas; 2 of its 25 chunks have all": {Chunks: 25, Replication: 3, UnderReplicated: 23, LeastReplicas: 2},
	} {
		if got := shortfall(r); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestLocalTarget(t *testing.T) {
	dir := t.TempDir()
	for _, test := range []struct{ remote, local, want string }{
		{"/d/f", "", "f"}, {"/d/f", "-", "-"}, {"/d/f", "x", "x"}, {"/d/f", dir, dir + "/f"},
		{"/d/-", "", "./-"}, {"/d/-", ".", "./-"}, {"/d/-", "-", "-"}, {"/d/-", dir, dir + "/-"},
	} {
		path, err := dfs.ParsePath(test.remote)
		if err != nil {
			t.Fatal(err)
		}
		var rest []string
		if test.local != "" {
			rest = []string{test.local}
		}
		if got := localTarget(path.Name(), rest); got != test.want {
			t.Errorf("download %s %s: to %q, want %q", test.remote, test.local, got, test.want)
		}
	}
}

// A listing is printed as it comes, and looks as one that was printed at once.
func TestListingAsJSON(t *testing.T) {
	for _, count := range []int{0, 1, 3, 5000} {
		whole := protocol.Listing{Entries: []protocol.Entry{}}
		for i := range count {
			whole.Entries = append(whole.Entries, protocol.Entry{Name: strings.Repeat("n", i%7) + "\u202e", Size: int64(i)})
		}
		var at, bit bytes.Buffer
		if err := (&subcommand.Run{Stdout: &at}).PrintJSON(whole); err != nil {
			t.Fatal(err)
		}
		err := listJSON(&subcommand.Run{Stdout: &bit}, func(yield func(client.Entry, error) bool) {
			for _, entry := range whole.Entries {
				if !yield(client.Entry{Name: entry.Name, Size: entry.Size}, nil) {
					return
				}
			}
		})
		if err != nil || at.String() != bit.String() {
			t.Errorf("%d entries: %v\n%.300s\n%.300s", count, err, at.String(), bit.String())
		}
	}
	var out bytes.Buffer
	broken := errors.New("broken")
	err := listJSON(&subcommand.Run{Stdout: &out}, func(yield func(client.Entry, error) bool) { yield(client.Entry{}, broken) })
	if !errors.Is(err, broken) || out.Len() > 0 {
		t.Errorf("%v, %q", err, out.String())
	}
}
