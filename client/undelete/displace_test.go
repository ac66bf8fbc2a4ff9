package undelete_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/undelete"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestADisplacedFileComesBackIfTheWriteIsInterrupted(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 2)
		inproc.Put(t, c, "/dump", []byte("yesterday"))
		ctx, cancel := context.WithCancel(t.Context())
		err := undelete.Displace(ctx, c, "/dump", func() error {
			cancel()
			return ctx.Err()
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("it gives %v; want the error of the write", err)
		}
		inproc.Expect(t, c, "/dump", []byte("yesterday"))
	})
}

func TestDisplaceRestoresNoOlderFileIfTheTrashIsListedInPart(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		ctx := t.Context()
		cluster, direct := inproc.Run(t, 1, 2, func(c *inproc.Config) { c.Open = true })
		inproc.Put(t, direct, "/dump", []byte("last year"))
		target, err := url.Parse(cluster.URLs()[0])
		if err = errors.Join(err, direct.Delete(ctx, "/dump", client.DeleteOptions{})); err != nil {
			t.Fatal(err)
		}
		var firstPage protocol.TrashReply
		for item, err := range direct.Trash(ctx, "/dump", false) {
			if err != nil {
				t.Fatal(err)
			}
			firstPage = protocol.TrashReply{Items: []protocol.Trashed{protocol.Trashed(item)}, Cursor: item.ID}
		}
		inproc.Put(t, direct, "/dump", []byte("yesterday"))

		proxy := &httputil.ReverseProxy{Transport: port.Transport(t), Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }}
		proxy.ModifyResponse = func(r *http.Response) error {
			if r.Request.URL.Path != protocol.ListTrash.Pattern {
				return nil
			}
			page := httptest.NewRecorder()
			if r.Request.URL.Query().Get(protocol.QueryCursor) == "" {
				protocol.WriteJSON(page, http.StatusOK, firstPage)
			} else {
				protocol.WriteError(page, dfs.Errorf(dfs.Forbidden, "refused"))
			}
			err := r.Body.Close()
			r.Header.Del("Content-Length")
			r.StatusCode, r.Body = page.Code, page.Result().Body
			return err
		}
		c := inproc.NewClient(t, client.Config{NameNodes: []string{port.Serve(t, proxy).URL}})
		err = undelete.Displace(ctx, c, "/dump", func() error { return errors.New("the write failed") })
		if err == nil || !strings.Contains(err.Error(), "is in the trash") {
			t.Errorf("it gives %v; want that the previous version is in the trash", err)
		}
		if _, err := direct.Stat(ctx, "/dump"); !errors.Is(err, client.ErrNotFound) {
			t.Errorf("an older file was restored: %v", err)
		}
	})
}
