package inproc_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// The routes that a user may call, by how TestNoRouteGivesWhatIsPrivate asks them. See also bodiesAbout.
var (
	askedByQuery = []protocol.Route{
		protocol.GetFile, protocol.Stat, protocol.List, protocol.ListTree, protocol.GetUsage, protocol.GetSettings, protocol.ListAliases, protocol.ListTrash,
		protocol.ListLocks, protocol.GetBucket, protocol.GetBucketAccess, protocol.GetObject, protocol.ListObjects, protocol.Export, protocol.GetPolicy,
		protocol.GetInode, protocol.ListInodes, protocol.Invalidations, protocol.SnapshotSizes, protocol.GetPathHistory,
	}
	askedByClient = []protocol.Route{protocol.BatchGet, protocol.BatchStat, protocol.BatchList, protocol.BatchTree, protocol.BatchObject, protocol.BatchObjects}
	askedAsFeed   = []protocol.Route{protocol.NextEvents, protocol.NextRecords}
	// These run the commands or the queries of a route that is asked.
	askedAsAnother = []protocol.Route{
		protocol.Events, protocol.DeleteFile, protocol.PutFile, protocol.BatchPut, protocol.BatchPutObject, protocol.BatchChange, protocol.ApplyOperations,
	}
	// These name nothing but the caller's own upload, lease, trash or credential. Package fsm tests what an upload can adopt or claim.
	aboutNoPath = []protocol.Route{
		protocol.AddChunks, protocol.CommitUpload, protocol.FindHolders, protocol.ExamineChunk, protocol.ClaimChunk, protocol.AbortUpload, protocol.BatchIDs,
		protocol.RenewLease, protocol.EndLease, protocol.Unpin, protocol.RenewDelegation, protocol.Restore, protocol.EmptyTrash, protocol.AssumeRole,
		protocol.ReportUnreachable, protocol.ExportAccess, protocol.ReportOffsite, protocol.ReportOutcome, protocol.KeepOpen,
	}
)

type object = map[string]any

// bodiesAbout returns a request about a path for each route that takes one. Dir is the inode of its directory.
func bodiesAbout(name string, dir, session uint64) map[protocol.Route]object {
	const free = "/s3/plain/free"
	at, freeAt := object{"dir": dir, "name": path.Base(name)}, object{"dir": 1, "name": "free"}
	bucket, key := "/s3", strings.TrimPrefix(name, "/s3/")
	opens := object{"mode": "777"}
	return map[protocol.Route]object{
		protocol.CreateFile:      {"path": name, "overwrite": true, "num_chunks": 1},
		protocol.Mkdir:           {"path": name + "/new", "parents": true},
		protocol.Rename:          {"from": name, "to": free},
		protocol.Copy:            {"from": name, "to": free},
		protocol.Delete:          {"path": name, "recursive": true},
		protocol.SetReplication:  {"path": name, "replication": 1},
		protocol.SetAttributes:   {"path": name, "set": opens},
		protocol.Symlink:         {"path": name, "target": "x", "overwrite": true},
		protocol.Link:            {"path": name, "to": free},
		protocol.WriteFile:       {"path": name, "edits": []object{{"op": "resize"}}},
		protocol.SetQuota:        {"path": name, "files": 1},
		protocol.AddSnapshot:     {"path": name, "name": "s"},
		protocol.RemoveSnapshot:  {"path": name, "name": "s"},
		protocol.SetSchedule:     {"path": name},
		protocol.TakeLease:       {"path": name, "seconds": 10},
		protocol.Pin:             {"path": name, "session": session},
		protocol.Preflight:       {"changes": []object{{"op": "edit", "path": name}}},
		protocol.SetBucket:       {"path": name, "versioning": "enabled"},
		protocol.CreateBucket:    {"path": name},
		protocol.SetBucketAccess: {"path": name, "setting": "policy", "value": ""},
		protocol.SetPolicy:       {"path": name, "set": object{"compression": "zstd"}},
		protocol.UpdateObject:    {"path": bucket, "key": key, "set": opens},
		protocol.DeleteObject:    {"path": bucket, "key": key},
		protocol.Relocate:        {"path": name, "chunks": []string{dfs.ChunkID(1).String()}},
		protocol.MakeNode:        {"at": at},
		protocol.LinkName:        {"source": at, "to": freeAt},
		protocol.RemoveName:      {"at": at},
		protocol.MoveName:        {"from": at, "to": freeAt},
		protocol.ChangeNode:      {"at": at, "set": opens},
		protocol.LockFile:        {"at": at, "lock": object{"session": session, "kind": "shared"}},
		protocol.Delegate:        {"path": name},
	}
}

// colleague asks the NameNode with a key.
type colleague struct {
	t         *testing.T
	url, key  string
	c         *client.Client
	transport http.RoundTripper
	hear      func(route protocol.Route, request string, response ...any)
}

func (u *colleague) send(route protocol.Route, query url.Values, body any) string {
	var content []byte
	if body != nil {
		var err error
		content, err = json.Marshal(body)
		must(u.t, err)
	}
	r, err := http.NewRequestWithContext(u.t.Context(), route.Method, u.url+route.Pattern+"?"+query.Encode(), bytes.NewReader(content))
	must(u.t, err)
	r.Header.Set("Authorization", "Bearer "+u.key)
	response, err := u.transport.RoundTrip(r)
	must(u.t, err)
	text, err := io.ReadAll(response.Body)
	must(u.t, err, response.Body.Close())
	u.hear(route, fmt.Sprint(route.Pattern, query, string(content)), string(text))
	return string(text)
}

// ask sends each route those of the values that it takes.
func (u *colleague) ask(values map[string]string, routes ...protocol.Route) {
	for _, route := range routes {
		query := url.Values{}
		for name, value := range values {
			if slices.Contains(route.Query[:], name) || name == protocol.QueryKey && route == protocol.GetObject {
				query.Set(name, value)
			}
		}
		u.send(route, query, nil)
	}
}

func (u *colleague) read(p *gateways.Planted) {
	ctx := u.t.Context()
	for _, name := range p.Paths {
		key := strings.TrimPrefix(strings.TrimPrefix(name, "/s3"), "/")
		u.ask(map[string]string{protocol.QueryPath: name, protocol.QuerySetting: "policy"}, askedByQuery...)
		u.ask(map[string]string{protocol.QueryPath: "/s3", protocol.QueryKey: key, protocol.QueryContent: "true"}, protocol.GetObject)
		if parts := strings.SplitN(key, "/", 2); len(parts) == 2 {
			for _, prefix := range []string{parts[1], parts[1] + "/"} {
				for _, delimiter := range []string{"", "/", "s"} {
					u.ask(map[string]string{protocol.QueryPath: "/s3/" + parts[0], protocol.QueryPrefix: prefix, protocol.QueryDelimiter: delimiter, protocol.QueryVersions: "true"}, protocol.ListObjects)
				}
			}
		}
		layout, err := u.c.Layout(ctx, name)
		u.hear(protocol.BatchGet, name, gateways.ChunksOf(layout), layout, err)
		entry, err := u.c.Lstat(ctx, name)
		u.hear(protocol.BatchStat, name, entry, err)
		for e, err := range u.c.List(ctx, name) {
			u.hear(protocol.BatchList, name, e, err)
		}
		for e, err := range u.c.Walk(ctx, name, client.WalkOptions{PastClosed: true, Page: 16}) {
			u.hear(protocol.BatchTree, name, e, err)
		}
		for o, err := range u.c.Bucket(name).List(ctx, client.ListObjectsOptions{Versions: true, Page: 1}) {
			u.hear(protocol.BatchObjects, name, o, err)
		}
		if file, o, err := u.c.Bucket("/s3").Open(ctx, key, ""); err == nil {
			u.hear(protocol.BatchObject, name, gateways.ChunksOf(file.Layout()), o)
			must(u.t, file.Close())
		}
	}
	u.ask(map[string]string{protocol.QueryPath: "/s3", protocol.QueryAll: "true"}, protocol.SnapshotSizes)
	u.ask(map[string]string{protocol.QueryPath: "/s3/.snapshot/first", protocol.QueryVersionsOf: "/s3/versioned"}, protocol.Export)
	for inode := range slices.MaxFunc(p.Entries, func(a, b client.Entry) int { return int(a.Inode) - int(b.Inode) }).Inode + 1 { // also those of versions
		number := fmt.Sprint(inode)
		u.ask(map[string]string{protocol.QueryPath: "/s3/plain/study/readme", protocol.QueryInode: number}, protocol.GetFile, protocol.Stat, protocol.GetInode)
		u.ask(map[string]string{protocol.QueryDir: number}, protocol.GetInode, protocol.ListInodes, protocol.Invalidations)
	}
	u.ask(map[string]string{protocol.QueryPath: "/s3", protocol.QuerySince: "0"}, protocol.NextEvents)
}

func TestNoRouteGivesWhatIsPrivate(t *testing.T) {
	bodies := bodiesAbout("", 0, 0)
	listed := slices.Concat(askedByQuery, askedByClient, askedAsFeed, askedAsAnother, aboutNoPath, slices.Collect(maps.Keys(bodies)))
	for _, route := range protocol.Routes() {
		if route.Server == dfs.RoleNameNode && (route.Permission == protocol.Read || route.Permission == protocol.Write) && !slices.Contains(listed, route) {
			t.Errorf("%s %s is not tried: add it to a list in this file", route.Method, route.Pattern)
		}
	}
	virtual.Parallel(t, func(t *testing.T) {
		b := gateways.New(t, inproc.Config{})
		as := func(key string, hear func(protocol.Route, string, ...any)) *colleague {
			return &colleague{t, b.URLs()[0], key, inproc.ClientWith(t, b.Cluster, key), visitor{}.transport(t), hear}
		}
		p := b.Plant()
		bob := as(p.Bob, func(_ protocol.Route, request string, response ...any) { p.Check(request, response...) })
		leaking := make(map[protocol.Route]bool)
		nurse := as(p.Nurse, func(route protocol.Route, _ string, response ...any) {
			leaking[route] = leaking[route] || p.Leaks(response...)
		})

		listening := url.Values{protocol.QueryPath: {"/s3"}, protocol.QueryEvents: {"s3:ObjectCreated:*,s3:ObjectRemoved:*"}}
		var start struct{ Position string }
		must(t, json.Unmarshal([]byte(bob.send(protocol.NextRecords, listening, nil)), &start))
		listening.Set(protocol.QuerySince, start.Position)
		must(t, bob.c.CopyAll(t.Context(), "/s3/plain/study", "/s3/plain/brief", client.Placing{}))
		must(t, bob.c.Delete(t.Context(), "/s3/plain/brief", client.DeleteOptions{Recursive: true, Permanent: true}))
		nurse.send(protocol.NextRecords, listening, nil)
		if heard := bob.send(protocol.NextRecords, listening, nil); !strings.Contains(heard, "readme") {
			t.Errorf("bob does not hear of what is public: %s", heard)
		}

		nurse.read(p)
		for _, route := range slices.Concat(askedByClient, askedAsFeed, []protocol.Route{
			protocol.GetFile, protocol.Stat, protocol.List, protocol.ListTree, protocol.ListLocks, protocol.GetObject, protocol.ListObjects, protocol.Export, protocol.GetInode, protocol.ListInodes,
			protocol.SnapshotSizes,
		}) {
			if !leaking[route] {
				t.Errorf("a leak through %s would be overlooked", route.Pattern)
			}
		}
		bob.read(p)

		session, err := bob.c.NewSession(t.Context(), time.Minute)
		must(t, err)
		for _, name := range p.Hidden() {
			dir, err := b.Operator.Lstat(t.Context(), path.Dir(name))
			if err != nil { // only its versions are left
				continue
			}
			for route, body := range bodiesAbout(name, dir.Inode, session.Token) {
				if response := bob.send(route, nil, body); !strings.Contains(response, dir.Path+" is private") {
					t.Errorf("%s about %s: %s", route.Pattern, name, response)
				}
			}
		}
		for _, name := range []string{"/s3/plain/study/diary", "/s3/plain/study/ward", "/s3/versioned/study/desk"} {
			dir, err := b.Operator.Lstat(t.Context(), path.Dir(name))
			must(t, err)
			for route, body := range bodiesAbout(name, dir.Inode, session.Token) {
				if route != protocol.Delete && route != protocol.RemoveName && route != protocol.DeleteObject {
					bob.send(route, nil, body)
				}
			}
			p.Paths = append(p.Paths, name)
		}
		p.Paths = append(p.Paths, "/s3/plain/free", "/free")
		bob.read(p)
	})
}
