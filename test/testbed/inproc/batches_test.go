package inproc_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// inBatch sends questions by hand, compares the codes of their results, and returns those.
func inBatch[Q, A any](t *testing.T, v visitor, url string, kind *frame.Kind[Q, A], questions []Q, want ...dfs.Code) []frame.Result[A] {
	t.Helper()
	response := v.expect(t, "", "POST", url, string(kind.Encode(questions)))
	results, err := kind.ReadResults(strings.NewReader(response), int64(len(response)), len(questions))
	if err != nil {
		t.Fatal(err)
	}
	for i, code := range want {
		if dfs.CodeOf(results[i].Err) != code {
			t.Fatalf("item %d at %s: %v; want %q", i, url, results[i].Err, code)
		}
	}
	return results
}

func TestEachItemIsJudged(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		log := filepath.Join(t.TempDir(), "audit")
		cluster, c := inproc.Run(t, 1, 1, inproc.OnNameNodes(func(n *namenode.Config) { inproc.AuditTo(n, log) }))
		nn, dn := cluster.URLs()[0]+"/batch/", cluster.DataNode("dn1").URL()+"/batch/"
		alice := visitor{bearer: inproc.NewKey(t, c, "alice", "write:/a", "read:/b")}
		if err := c.MkdirAll(t.Context(), "/hidden"); err != nil {
			t.Fatal(err)
		}
		visitor{bearer: inproc.NewKey(t, c, "reader", "read:/")}.expect(t, dfs.Forbidden, "POST", nn+"ids", string(frame.IDs.Encode([]int{1})))
		var ids []frame.Result[frame.Reserved]
		virtual.Eventually(t, "the leader has a stock", func() bool {
			ids = inBatch(t, alice, nn+"ids", &frame.IDs, []int{1, 1, 1, 1, 1})
			return ids[0].Err == nil
		})
		var chunks []frame.Chunk
		var files []frame.File
		for i, id := range ids {
			r, data := id.Response, inproc.Content(100, uint64(i))
			chunks = append(chunks, frame.Chunk{ID: r.ID, Proof: accesstoken.Prove(r.Targets[0].Ticket, accesstoken.Digest(data)), CRC32C: dfs.ChecksumOf(data), Data: data})
			files = append(files, frame.File{RequestID: dfs.NewRequestID(),
				Path: fmt.Sprint("/a/", i), Replication: new(1), Pool: r.Pool, Claim: r.Claim,
				Chunk: &protocol.CommittedChunk{ID: r.ID, Size: 100, CRC32C: chunks[i].CRC32C, Nodes: []dfs.NodeID{"dn1"}}})
		}
		holder := func(held protocol.AccessToken) visitor {
			return visitor{sign: func(r *http.Request) { accesstoken.Sign(r, held, nil) }}
		}
		chunks[1].Proof, files[2].Path, files[3].Claim = "", "/b/2", files[0].Claim
		inBatch(t, holder(ids[0].Response.Targets[0].Ticket), dn+"chunks/"+chunks[0].ID.String(), &frame.Chunks, chunks, "", dfs.Unauthenticated, "", "", "")
		virtual.Eventually(t, "the DataNode answers in time", func() bool { return inBatch(t, alice, nn+"put", &frame.Put, files)[0].Err != frame.ErrAlone })
		inBatch(t, alice, nn+"put", &frame.Put, files, "", dfs.Invalid, dfs.Forbidden, dfs.Forbidden, "") // as they were answered before

		paths := []string{"/a/0", "/a/1", "/hidden", "/a/..", "/a/4"}
		inBatch(t, alice, nn+"stat", &frame.Stat, paths, "", dfs.NotFound, dfs.NotFound, dfs.Invalid, "")
		inBatch(t, alice, nn+"tree", &frame.Tree, []frame.Keys{{Path: "/a", Limit: 1}, {Path: "/hidden", Limit: 1}}, "", dfs.NotFound)
		inBatch(t, alice, nn+"list", &frame.List, []frame.Page{{Path: "/a"}, {Path: "/hidden"}, {Path: "/a", Cursor: "/"}}, "", dfs.NotFound, dfs.Invalid)
		held := inBatch(t, alice, nn+"get", &frame.Get, paths, "", dfs.NotFound, dfs.NotFound, dfs.Invalid, "")[0].Response.Chunks[0].Locations[0].Ticket
		wanted := []frame.Wanted{{ID: chunks[0].ID, Proof: accesstoken.Prove(held, "")}, {ID: chunks[4].ID, Proof: accesstoken.Prove(held, "")}}
		inBatch(t, holder(held), dn+"read/"+chunks[0].ID.String(), &frame.Read, wanted, "", dfs.Unauthenticated)
		inproc.Expect(t, c, "/a/4", chunks[4].Data)
		virtual.Eventually(t, "the audit log has the items", func() bool {
			lines, _ := os.ReadFile(log) // it may not be there yet
			return regexp.MustCompile(`alice.*PUT /files.*/b/2.*forbidden(?s:.*)alice.*GET /files.*/a/4.*ok`).Match(lines)
		})
	})
}

func proxyTo(t *testing.T, baseURL string) *httputil.ReverseProxy {
	t.Helper()
	target, err := url.Parse(baseURL)
	must(t, err)
	return &httputil.ReverseProxy{Transport: port.Transport(t), Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }}
}

// A file whose batch was carried out and never answered is made once. When no retry gets through
// either, the caller must not be told that nothing is stored.
func TestLostAnswerOfABatch(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, direct := inproc.Run(t, 1, 2, open)
		var lost atomic.Int32
		ctx, giveUp := context.WithCancel(t.Context())
		defer giveUp()
		proxy := proxyTo(t, cluster.URLs()[0])
		proxy.ModifyResponse = func(r *http.Response) error {
			if r.Request.URL.Path == protocol.BatchPut.Pattern {
				if lost.Add(1) == 2 {
					giveUp()
				}
				panic(http.ErrAbortHandler)
			}
			return nil
		}
		c := inproc.NewClient(t, client.Config{NameNodes: []string{port.Serve(t, proxy).URL}})
		for i := 0; lost.Load() == 0; i++ { // the first ones find the leader without a stock
			inproc.Put(t, c, fmt.Sprint("/", i), inproc.Content(100, 1))
			inproc.Expect(t, direct, fmt.Sprint("/", i), inproc.Content(100, 1))
		}
		if _, err := c.Upload(ctx, "/last", strings.NewReader(""), client.UploadOptions{}); !errors.Is(err, client.ErrUnknownOutcome) {
			t.Errorf("upload /last: %v; want an unknown outcome", err)
		}
	})
}

type closingBuffer struct {
	bytes.Buffer
	err error
}

func (b *closingBuffer) Close() error { return b.err }

func TestManyFiles(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 3, 3)
		want, got := make(map[string][]byte), make(map[string]*closingBuffer)
		var uploads []client.UploadItem
		var downloads []client.DownloadItem
		for i := range 500 {
			size := 7 * i
			if i%25 == 0 {
				size = []int{0, frame.MaxChunk, frame.MaxChunk + 1, 100_000}[i%4]
			}
			path := fmt.Sprint("/many/", i)
			want[path], got[path] = inproc.Content(size, uint64(i)), new(closingBuffer)
			uploads = append(uploads, client.UploadItem{Path: path, Open: func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(want[path])), nil }})
			downloads = append(downloads, client.DownloadItem{Path: path, Create: func(client.Entry) (io.WriteCloser, error) { return got[path], nil }})
		}
		uploads[7].Open = func() (io.ReadCloser, error) { return nil, fs.ErrPermission }
		got["/many/8"].err = syscall.ENOSPC
		ended, leader := make(map[string]int), inproc.LeaderID(t, c)
		for result, err := range c.UploadMany(t.Context(), slices.Values(uploads)) {
			if ended[result.Path]++; !errors.Is(err, map[string]error{"/many/7": fs.ErrPermission}[result.Path]) {
				t.Errorf("upload %s: %v", result.Path, err)
			}
			if len(ended) == 300 {
				if err := cluster.Stop(leader); err != nil {
					t.Fatal(err)
				}
			}
		}
		for entry, err := range c.DownloadMany(t.Context(), slices.Values(downloads)) {
			failure := map[string]error{"/many/7": fs.ErrNotExist, "/many/8": syscall.ENOSPC}[entry.Path]
			if ended[entry.Path]++; !errors.Is(err, failure) || err == nil && !bytes.Equal(got[entry.Path].Bytes(), want[entry.Path]) {
				t.Errorf("download %s: %d bytes, %v", entry.Path, got[entry.Path].Len(), err)
			}
		}
		for path := range want {
			if ended[path] != 2 {
				t.Errorf("%s was yielded %d times", path, ended[path])
			}
		}
		for range c.UploadMany(t.Context(), slices.Values(uploads)) {
			break // must leave nothing running
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		var last client.Entry
		var err error
		for last, err = range c.DownloadMany(ctx, slices.Values(downloads)) {
		}
		if last.Path != "" || !errors.Is(err, context.Canceled) {
			t.Errorf("an interrupted transfer ends with %q, %v", last.Path, err)
		}
	})
}
