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
		{Event{at("/a/b/c"), at(""), Create, false}, "create /a/b/c  false"},
		{Event{at("/a/bc"), at(""), Create, false}, ""},
		{Event{at("/a/b/c"), at("/a/b/d"), Rename, false}, "rename /a/b/c /a/b/d false"},
		{Event{at("/a/b/c"), at("/secret"), Rename, true}, "delete /a/b/c  false"},
		{Event{at("/secret"), at("/a/b/c"), Rename, false}, "create /a/b/c  false"},
		{Event{at("/secret"), at("/a/b/c"), Rename, true}, "mkdir /a/b/c  true"},
		{Event{at("/a"), at("/secret"), Rename, true}, "delete /a/b  false"},
		{Event{at("/secret"), at("/a"), Rename, true}, "mkdir /a/b  true"},
		{Event{at("/a"), at(""), Delete, false}, "delete /a/b  false"},
		{Event{at("/a"), at(""), Mkdir, true}, "mkdir /a/b  true"},
		{Event{at("/a"), at(""), Mkdir, false}, ""},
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
