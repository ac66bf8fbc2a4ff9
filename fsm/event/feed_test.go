package event

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func at(text string) dfs.Path {
	path, _ := dfs.ParsePath(text) // "" is the zero Path
	return path
}

func TestSeenFrom(t *testing.T) {
	for _, test := range []struct {
		e    Event
		want string
	}{
		{Event{Path: at("/a/b/c"), To: at(""), Type: Create, Tree: false}, "create /a/b/c  false"},
		{Event{Path: at("/a/bc"), To: at(""), Type: Create, Tree: false}, ""},
		{Event{Path: at("/a/b/c"), To: at("/a/b/d"), Type: Rename, Tree: false}, "rename /a/b/c /a/b/d false"},
		{Event{Path: at("/a/b/c"), To: at("/secret"), Type: Rename, Tree: true}, "delete /a/b/c  false"},
		{Event{Path: at("/secret"), To: at("/a/b/c"), Type: Rename, Tree: false}, "create /a/b/c  false"},
		{Event{Path: at("/secret"), To: at("/a/b/c"), Type: Rename, Tree: true}, "mkdir /a/b/c  true"},
		{Event{Path: at("/a"), To: at("/secret"), Type: Rename, Tree: true}, "delete /a/b  false"},
		{Event{Path: at("/secret"), To: at("/a"), Type: Rename, Tree: true}, "mkdir /a/b  true"},
		{Event{Path: at("/a"), To: at(""), Type: Delete, Tree: false}, "delete /a/b  false"},
		{Event{Path: at("/a"), To: at(""), Type: Mkdir, Tree: true}, "mkdir /a/b  true"},
		{Event{Path: at("/a"), To: at(""), Type: Mkdir, Tree: false}, ""},
	} {
		e, seen := test.e.SeenFrom(at("/a/b"))
		if got := fmt.Sprint(e.Type, e.Path, e.To, e.Tree); seen != (test.want != "") || seen && got != test.want {
			t.Errorf("%v: %q, %t; want %q", test.e, got, seen, test.want)
		}
	}
}

func TestOldEventsAreForgotten(t *testing.T) {
	for name, kept := range map[string]int{"/a": Max, "/" + strings.Repeat("a", 255): maxBytes / 256} {
		var f Feed
		for e := (Event{Path: at(name)}); f.Last() < uint64(kept+5); {
			f.Add(e)
		}
		for index, want := range map[uint64]dfs.Code{4: dfs.TooLate, 5: "", f.Last(): "", f.Last() + 1: dfs.TooLate} {
			if _, err := f.Since(index, 1); dfs.CodeOf(err) != want {
				t.Errorf("since %d: %v; want %q", index, err, want)
			}
		}
	}
}
