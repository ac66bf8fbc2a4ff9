package webdav

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/gateway/s3"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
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

// Each case has a directory of its own, with a quota of 1,000 bytes.
func TestDeletingMakesRoom(t *testing.T) {
	cases := map[string]func(s site, dir string){
		"nothing while there is room": func(s site, dir string) {
			s.discard(300, dir+"/a", dir+"/b")
			s.put(201, dir+"/new", 400)
			s.trashHas(dir, "a", "b")
		},
		"the oldest, and no more than needed": func(s site, dir string) {
			s.discard(250, dir+"/d", dir+"/c", dir+"/b", dir+"/a")
			s.hasFree(dir, 1000)
			s.put(201, dir+"/new", 500)
			s.trashHas(dir, "b", "a")
			s.put(204, dir+"/new", 501)
			s.trashHas(dir, "a")
		},
		"an old item stays if its room is not needed": func(s site, dir string) {
			s.discard(0, dir+"/empty")
			s.discard(10, dir+"/thesis")
			s.discard(900, dir+"/video")
			s.put(201, dir+"/new", 900)
			s.trashHas(dir, "empty", "thesis")
		},
		"nothing if it cannot fit": func(s site, dir string) {
			s.put(201, dir+"/live", 500)
			s.discard(400, dir+"/a")
			s.put(507, dir+"/new", 501)
			s.trashHas(dir, "a")
		},
		"nothing of another key, also for an admin": func(s site, dir string) {
			boss := s.as("boss", "admin")
			s.discard(400, dir+"/hers")
			boss.discard(400, dir+"/his")
			boss.hasFree(dir, 600)
			boss.put(507, dir+"/new", 601)
			boss.put(201, dir+"/new", 600)
			s.trashHas(dir, "hers")
		},
		"nothing that the key could not purge itself": func(s site, dir string) {
			s.want(201, "MKCOL", dir+"/old", "")
			s.want(201, "MKCOL", dir+"/own", "")
			carol := s.as("carol", "write:"+dir+"/old", "write:"+dir+"/own")
			carol.discard(900, dir+"/old/a")
			_, err := admin.New(s.Operator).Revoke(s.t.Context(), "carol", true, "write:"+dir+"/old")
			s.must(err)
			carol.put(507, dir+"/own/new", 500)
			s.trashHas(dir, "old/a")
		},
		"nothing that the full quota does not count": func(s site, dir string) {
			s.quota(dir+"/inner", client.Quota{Bytes: 300})
			s.discard(200, dir+"/outside", dir+"/inner/a")
			s.put(201, dir+"/inner/new", 300)
			s.trashHas(dir, "outside")
		},
		"one item for two quotas": func(s site, dir string) {
			s.quota(dir+"/inner", client.Quota{Bytes: 500})
			s.discard(500, dir+"/outside", dir+"/inner/a")
			s.put(201, dir+"/inner/new", 500)
			s.trashHas(dir, "outside")
		},
		"an item for each of two quotas": func(s site, dir string) {
			s.quota(dir+"/inner", client.Quota{Bytes: 500})
			s.discard(400, dir+"/first", dir+"/second")
			s.discard(200, dir+"/inner/a")
			s.put(201, dir+"/inner/new", 500)
			s.trashHas(dir, "second")
		},
		"nothing if one of two quotas refuses": func(s site, dir string) {
			s.quota(dir+"/inner", client.Quota{Bytes: 600})
			s.put(201, dir+"/live", 600)
			s.discard(400, dir+"/inner/a")
			s.put(507, dir+"/inner/new", 500)
			s.trashHas(dir, "inner/a")
		},
		"a quota of files": func(s site, dir string) {
			s.quota(dir, client.Quota{Files: 2})
			s.discard(1, dir+"/a", dir+"/b")
			s.put(201, dir+"/new", 100_000)
			s.trashHas(dir, "b")
		},
		"a directory goes whole, unless it has snapshots": func(s site, dir string) {
			for _, name := range []string{"/kept", "/plain"} {
				s.want(201, "MKCOL", dir+name, "")
				s.put(201, dir+name+"/a", 250)
				s.put(201, dir+name+"/b", 250)
			}
			s.must(s.Operator.TakeSnapshot(s.t.Context(), dir+"/kept", "monday"))
			s.want(204, "DELETE", dir+"/kept", "")
			s.want(204, "DELETE", dir+"/plain", "")
			s.put(507, dir+"/new", 501)
			s.put(201, dir+"/new", 1)
			s.trashHas(dir, "kept")
		},
		"a snapshot keeps what is purged": func(s site, dir string) {
			s.put(201, dir+"/a", 600)
			s.must(s.Operator.TakeSnapshot(s.t.Context(), dir, "monday"))
			s.want(204, "DELETE", dir+"/a", "")
			s.put(201, dir+"/new", 600)
			s.trashHas(dir)
			s.holds(dir+"/.snapshot/monday/a", strings.Repeat("x", 600))
		},
		"copies and moves": func(s site, dir string) {
			s.want(201, "MKCOL", "/source", "")
			s.put(201, "/source/file", 250)
			s.discard(250, dir+"/a", dir+"/b", dir+"/c", dir+"/d")
			s.want(201, "COPY", "/source/file", "", "Destination", dir+"/file")
			s.want(201, "COPY", "/source", "", "Destination", dir+"/tree")
			s.want(201, "MOVE", "/source", "", "Destination", dir+"/moved")
			s.trashHas(dir, "d")
		},
		"uploads at once": func(s site, dir string) {
			s.discard(200, dir+"/a", dir+"/b", dir+"/c", dir+"/d", dir+"/e")
			statuses := make([]int, 3)
			var uploads sync.WaitGroup
			for i := range statuses {
				uploads.Go(func() {
					statuses[i] = s.send("PUT", fmt.Sprint(dir, "/", i), bytes.NewReader(make([]byte, 400))).status
				})
			}
			uploads.Wait()
			if slices.Sort(statuses); !slices.Equal(statuses, []int{201, 201, 507}) {
				s.t.Errorf("the uploads get %v; want that two of three fit", statuses)
			}
			s.trashHas(dir, "e")
		},
	}
	virtual.Parallel(t, func(t *testing.T) {
		s := newSite(t)
		for name, try := range cases {
			t.Log(name)
			dir := "/" + strings.NewReplacer(" ", "-", ",", "").Replace(name)
			s.quota(dir, client.Quota{Bytes: 1000})
			try(s, dir)
		}
	})
}

// The NameNode refuses a long upload early once it is far over its quota. That must wait for the commit here.
func TestOnlyACompleteUploadPurges(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		const mib, size = 1 << 20, 48 << 20
		s := newSite(t)
		s.quota("/home", client.Quota{Bytes: size})
		s.discard(size, "/home/old")
		content := make([]byte, size+mib)
		unknown := func(size int) io.Reader { return io.MultiReader(bytes.NewReader(content[:size])) }
		if r := s.send("PUT", "/home/new", unknown(size+mib)); r.status != 507 {
			t.Errorf("an upload of unknown size that cannot fit: %d %s", r.status, r.body)
		}
		if r := s.send("PUT", "/home/new", unknown(size-mib), "X-Expected-Entity-Length", strconv.Itoa(size)); r.status != 400 {
			t.Errorf("an upload that breaks off: %d %s", r.status, r.body)
		}
		s.trashHas("/home", "old")
		if r := s.send("PUT", "/home/new", unknown(size)); r.status != 201 {
			t.Errorf("an upload of unknown size: %d %s", r.status, r.body)
		}
		s.trashHas("/home")
	})
}

func TestWhoPurgesOnQuota(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		const dir = "/s3/box"
		s := newSite(t)
		s.quota(dir, client.Quota{Bytes: 1000})
		s.discard(500, dir+"/a", dir+"/b")

		config := s.ClientConfig()
		config.Credential = s.key
		_, err := inproc.NewClient(t, config).Upload(t.Context(), dir+"/new", strings.NewReader("x"), client.UploadOptions{})
		if client.CodeOf(err) != client.ErrOverQuota {
			t.Errorf("the Go client: %v; want over_quota", err)
		}
		gate := s.Gate()
		face, err := s3.New(gate, s3.Config{})
		s.must(err)
		if answer := gateways.Caller(t, s.Serve(gate, "s3", face), s.user, s.key).Do(t.Context(), "PUT", "/box/new", []byte("x")); answer.Field("Code") != "QuotaExceeded" {
			t.Errorf("S3: %v; want QuotaExceeded", answer)
		}

		set := func(value string) {
			_, err := admin.New(s.Operator).SetConfig(t.Context(), "trash-purge-on-quota", value, false)
			s.must(err)
		}
		set("false")
		s.hasFree(dir, 0)
		s.put(507, dir+"/new", 1)
		s.trashHas(dir, "a", "b")
		set("true")
		withoutSecret := s.another(Config{}, func(c *gateway.Config) { c.Client.Credential, c.Client.SecretFile = s.key, "" })
		withoutSecret.put(201, dir+"/new", 1)
		s.trashHas(dir, "b")
	})
}
