package webdav

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func (s site) quota(dir string, quota client.Quota) {
	s.t.Helper()
	s.must(s.Operator.MkdirAll(s.t.Context(), dir))
	s.must(s.Operator.SetQuota(s.t.Context(), dir, quota))
}

func (s site) put(status int, path string, size int) {
	s.t.Helper()
	s.want(status, "PUT", path, strings.Repeat("x", size))
}

// discard leaves files of a size in the trash, in their order.
func (s site) discard(size int, paths ...string) {
	s.t.Helper()
	for _, path := range paths {
		s.put(201, path, size)
		s.want(204, "DELETE", path, "")
	}
}

// trashHas looks at the items of all keys below a directory.
func (s site) trashHas(dir string, want ...string) {
	s.t.Helper()
	var got []string
	for item, err := range s.Operator.Trash(s.t.Context(), dir, true) {
		s.must(err)
		got = append(got, strings.TrimPrefix(item.Path, dir+"/"))
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("the trash of %s has %q; want %q", dir, got, want)
	}
}

func (s site) hasFree(dir string, bytes int) {
	s.t.Helper()
	s.contains(s.want(207, "PROPFIND", dir, propfind("<quota-available-bytes/>"), "Depth", "0").body, ">"+strconv.Itoa(bytes)+"<")
}

func TestDeletingMakesRoomAndPurgesNothing(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := newSite(t)
		s.quota("/home", client.Quota{Bytes: 1000})
		s.discard(900, "/home/a", "/home/b")
		s.hasFree("/home", 1000)
		s.put(507, "/home/new", 1001)
		s.put(201, "/home/new", 1000)
		s.trashHas("/home", "a", "b")
	})
}
