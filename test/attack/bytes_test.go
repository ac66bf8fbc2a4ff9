//go:build linux

package attack

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	longNames   = 4000 // in the directory whose listing is long
	largeBodies = 32   // at a time: those who send them are busy
	heavy       = 250  // at a time of requests that cost much to answer: the machine is the attackers' as well
)

// TestBytes: attackers who make the daemons hold many bytes: of bodies, of what
// they become when they are decoded, and of responses that nobody takes.
func TestBytes(t *testing.T) {
	suffer(t, []attack{
		{name: "commits full of empty objects", do: bodies(32<<20, leading, "/uploads/0000000000000001/commit", `{"chunks":[`, `{}`)},
		{name: "heartbeats full of chunks", long: true, do: bodies(60<<20, leading, protocol.Heartbeat.Path(), `{"id":"ghost","capacity":1,"chunks":[`, `"0000000000000001"`)},
		{name: "questions full of null", do: bodies(8<<20, anyDataNode, protocol.StatChunks.Path(), `{"ids":[`, `null`)},
		{name: "bodies that nest", do: bodies(60<<10, leading, protocol.CreateFile.Path(), `{"path":[`, `[[`)},
		{name: "unread listings", prepare: makeLong, do: func(ctx context.Context, f *field, h *hostility) {
			h.crowd(ctx, heavy, func(ctx context.Context, i int) {
				h.hold(ctx, sloth{addr: f.nameNodes()[i%nameNodes].addr, begin: head("GET", f.listing(10000, i%3 > 0)), unread: true})
			})
		}},
		{name: "unread large chunks, and ranges and blocks of them", prepare: makeChunk("/large", 64<<20), do: func(ctx context.Context, f *field, h *hostility) {
			h.crowd(ctx, connections, func(ctx context.Context, i int) {
				var lines []string
				if i%2 == 0 {
					lines = []string{protocol.HeaderWantBlocks + ": 1", "Range: bytes=1-40000000"}
				}
				h.hold(ctx, sloth{addr: f.holders[i/2%len(f.holders)].addr, unread: true, begin: head("GET", "/chunks/"+f.chunk, lines...)})
			})
		}},
		{name: "unread metrics, fsck, nodes and backups of the leader", prepare: makeLong, do: unreadReports(leading)},
		{name: "unread metrics, fsck, nodes and backups of a follower", prepare: makeLong, do: unreadReports(following)},
		{name: "answers one after the other that nobody reads", do: func(ctx context.Context, f *field, h *hostility) {
			h.crowd(ctx, heavy, func(ctx context.Context, i int) {
				h.hold(ctx, sloth{addr: f.daemons[i%len(f.daemons)].addr, unread: true, begin: bytes.Repeat(head("GET", protocol.GetLeader.Path()), 500)})
			})
		}},
	})
}

// leading is whom an attacker chooses that goes for the leader.
func leading(f *field, _ int) daemon { return f.leader }

// following is whom an attacker chooses that goes for one follower.
func following(f *field, _ int) daemon { return f.followers()[0] }

// anyDataNode is whom an attacker chooses that goes for DataNodes.
func anyDataNode(f *field, i int) daemon { return f.dataNodes()[i%dataNodes] }

// unreadReports has attackers ask one NameNode, and a tenth of them the DataNodes, for reports that they never read.
// Spread over all NameNodes, they would be too few for admission.Relieve, and their garbage would stay until the next collection.
func unreadReports(choose func(*field, int) daemon) func(context.Context, *field, *hostility) {
	targets := []string{protocol.Metrics.Path(), protocol.Fsck.Path() + "?consistency=stale", protocol.BackupCluster.Path(), protocol.ListNodes.Path() + "?consistency=stale", protocol.ListKept.Path() + "?consistency=stale"}
	return func(ctx context.Context, f *field, h *hostility) {
		h.crowd(ctx, connections, func(ctx context.Context, i int) {
			d := choose(f, i)
			if i%10 == 0 {
				d = anyDataNode(f, i/10)
			}
			h.hold(ctx, sloth{addr: d.addr, unread: true, begin: head("GET", targets[i%len(targets)])})
		})
	}
}

// bodies has attackers send bodies that are as long as they may be: begin, and
// then a list of the same again and again.
func bodies(length int, choose func(*field, int) daemon, target, begin, again string) func(context.Context, *field, *hostility) {
	return func(ctx context.Context, f *field, h *hostility) {
		caller := h.caller(ctx, "")
		h.crowd(ctx, largeBodies, func(ctx context.Context, i int) {
			r := &repeated{begin: begin, again: again + ",", end: again + "]}", left: length}
			request, err := http.NewRequestWithContext(ctx, http.MethodPost, choose(f, i).url+target, r)
			if err != nil {
				h.count(err.Error())
				return
			}
			request.ContentLength = int64(length)
			response, err := caller.Do(request)
			if err != nil {
				if ctx.Err() == nil {
					h.count("hung up on")
				}
				return
			}
			h.count(fmt.Sprint(response.StatusCode))
			_ = response.Body.Close() // it is not wanted
		})
	}
}

// repeated is a body that takes no memory here: begin, again and again, end, of
// left bytes in all.
type repeated struct {
	begin, again, end string
	left              int
	rest              string
}

// Read implements io.Reader.
func (r *repeated) Read(p []byte) (n int, err error) {
	for n < len(p) && r.left > 0 {
		if r.rest == "" {
			switch {
			case r.begin != "":
				r.rest, r.begin = r.begin, ""
			case r.left >= len(r.again)+len(r.end):
				r.rest = r.again
			case r.left > len(r.end):
				r.rest = strings.Repeat(" ", r.left-len(r.end))
			default:
				r.rest = r.end
			}
		}
		copied := copy(p[n:min(len(p), n+r.left)], r.rest)
		r.rest = r.rest[copied:]
		n, r.left = n+copied, r.left-copied
	}
	if n == 0 {
		return 0, io.EOF
	}
	return n, nil
}

// makeLong makes a directory with a long path and many files with long names:
// each of them is 4 KB in a listing.
func makeLong(t *testing.T, f *field) {
	t.Helper()
	if f.long != "" {
		return
	}
	names := strings.Repeat("/"+strings.Repeat("d", 250), 14)
	c := f.bed.Client()
	for _, dir := range []string{"/long", names} {
		if err := c.MkdirAll(t.Context(), dir); err != nil {
			t.Fatal(err)
		}
	}
	f.putFiles(t, longNames, func(i int) string { return fmt.Sprintf(`{"path":"/long/%06d%s"}`, i, strings.Repeat("n", 240)) })
	if err := c.Rename(t.Context(), "/long", names+"/here"); err != nil {
		t.Fatal(err)
	}
	f.long = names + "/here"
}

// listing is the target of a request for the listing of the long directory.
func (f *field) listing(limit int, stale bool) string {
	target := fmt.Sprintf("%s?path=%s&limit=%d", protocol.List.Path(), url.QueryEscape(f.long), limit)
	if stale {
		target += "&consistency=stale"
	}
	return target
}

// makeChunk stores a file of one chunk, and remembers where it is.
func makeChunk(path string, size int) func(*testing.T, *field) {
	return func(t *testing.T, f *field) {
		t.Helper()
		c := f.bed.Client()
		data := f.honest[0].bytes(size)
		options := client.UploadOptions{Size: int64(size), ChunkSize: dfs.MaxChunkSize, Overwrite: true}
		if _, err := c.Upload(t.Context(), path, bytes.NewReader(data), options); err != nil {
			t.Fatal(err)
		}
		file, err := c.Layout(t.Context(), path)
		if err != nil || len(file.Chunks) != 1 {
			t.Fatalf("%+v: %v", file, err)
		}
		f.chunk, f.holders = file.Chunks[0].ID, nil
		for _, d := range f.dataNodes() {
			for _, location := range file.Chunks[0].Locations {
				if string(location.ID) == d.id {
					f.holders = append(f.holders, d)
				}
			}
		}
		if len(f.holders) == 0 {
			t.Fatalf("nobody holds %s", f.chunk)
		}
	}
}

// putFiles makes count empty files at the leader, some at a time. The ith request has the body that of returns.
func (f *field) putFiles(t *testing.T, count int, of func(i int) string) {
	t.Helper()
	const writers = 64
	caller := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: writers}}
	defer caller.CloseIdleConnections()
	put := func(body string) error {
		request, err := http.NewRequestWithContext(t.Context(), protocol.PutFile.Method, f.leader.url+protocol.PutFile.Path(), strings.NewReader(body))
		if err != nil {
			return err
		}
		response, err := caller.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		resp, err := io.ReadAll(response.Body)
		if err == nil && response.StatusCode/100 != 2 {
			err = fmt.Errorf("status %d: %s", response.StatusCode, resp)
		}
		return err
	}
	errs := make([]error, writers)
	var writing sync.WaitGroup
	for writer := range writers {
		writing.Go(func() {
			for i := writer; i < count && errs[writer] == nil; i += writers {
				errs[writer] = put(of(i))
			}
		})
	}
	writing.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}
