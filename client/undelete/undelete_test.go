package undelete

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
)

func TestNewest(t *testing.T) {
	// The items are in the order of their deletion. A directory ends in a slash.
	for deleted, want := range map[string]string{
		"/d/a /d/a /d/":     "2:/d 1:/d/a",
		"/d/x/y /d/x/ /d/x": "2:/d/x",
		"/d/x /d/x/y":       "1:/d/x/y",
		"/d/x /d/x/y /d/x/": "2:/d/x 1:/d/x/y",
		"/d/ab/c /d/a":      "1:/d/a 0:/d/ab/c",
	} {
		var items []client.Trashed
		for i, name := range strings.Fields(deleted) {
			item := client.Trashed{ID: fmt.Sprint(i), Path: strings.TrimSuffix(name, "/"), Type: client.TypeFile}
			if item.Path != name {
				item.Type = client.TypeDirectory
			}
			items = append(items, item)
		}
		var got []string
		for _, item := range Newest(items) {
			got = append(got, item.ID+":"+item.Path)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %s, want %s", deleted, got, want)
		}
	}
}

func TestObjects(t *testing.T) {
	// The versions of a key come from the newest. A digit is a delete marker of that second, and v has content.
	listing := func(yield func(client.Object, error) bool) {
		for key := range strings.FieldsSeq("a:5v b:v5v c:5 d:76v4v e:91v f:3v") {
			for _, version := range key[2:] {
				o := client.Object{Key: key[:1], VersionID: string(version), DeleteMarker: version != 'v',
					MTime: time.Unix(int64(version-'0'), 0)}
				if !yield(o, nil) {
					return
				}
			}
		}
	}
	got := ""
	for o, err := range Objects(listing, time.Unix(3, 0)) {
		got += fmt.Sprint(o.Key, o.markers, err, " ")
	}
	if want := "a[{5 0}] <nil> d[{7 0} {6 0}] <nil> f[{3 0}] <nil> "; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
