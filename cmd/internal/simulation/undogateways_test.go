package simulation

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// The space comes later than the timeouts of gateways, and than the pace of a body allows.
func TestUndoGivesWayToAnUploadThroughAGateway(t *testing.T) {
	content := make([]byte, 24<<20)
	put := func(b undoBed, web *http.Client, url string, version int, authorize func(*http.Request)) {
		r, err := http.NewRequestWithContext(b.t.Context(), http.MethodPut, "https://"+url, bytes.NewReader(content))
		b.must(err)
		authorize(r)
		response, err := web.Do(r)
		b.must(err)
		body, err := io.ReadAll(response.Body)
		b.must(errors.Join(err, response.Body.Close()))
		if response.StatusCode/100 != 2 || response.ProtoMajor != version {
			b.t.Fatalf("%s %s: %s", response.Proto, response.Status, body)
		}
	}
	for name, upload := range map[string]func(b undoBed, web *http.Client, key string){
		"S3": func(b undoBed, web *http.Client, key string) {
			b.must(gateways.NewS3("https://"+b.Address("s1", S3Port), "alice", key).Over(web).Do(b.t.Context(), "PUT", "/box/f", content).OK())
		},
		"WebDAV": func(b undoBed, web *http.Client, key string) {
			put(b, web, b.Address("s1", WebDAVPort)+"/s3/box/f", 1, func(r *http.Request) { r.SetBasicAuth("alice", key) })
		},
		"the dashboard": func(b undoBed, web *http.Client, key string) {
			put(b, web, b.Address("s1", NameNodePort)+"/ui/api/content?path=/s3/box/f", 2, func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+key) })
		},
		"SFTP": func(b undoBed, _ *http.Client, key string) {
			conn, err := b.Dial(b.t.Context(), b.Address("s1", SFTPPort))
			b.must(err)
			sftp, hangUp, err := gateways.SFTP(conn, "alice", key, time.Hour)
			b.must(err)
			defer hangUp()
			file, err := sftp.Create("/s3/box/f")
			b.must(err)
			_, err = file.Write(content)
			b.must(errors.Join(err, file.Close()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				b := newUndoBed(t, 1, Server{Disks: []int64{reserve + 50<<20}})
				b.run("mkdir", "-p", "/s3/box")
				b.leaveToUndo(32, nil)
				time.Sleep(70 * time.Second)
				if len(b.snapshots()) == 0 {
					t.Fatal("undo has gone before the upload")
				}
				web := &http.Client{Transport: &http.Transport{
					DialContext:     func(ctx context.Context, _, address string) (net.Conn, error) { return b.Dial(ctx, address) },
					TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true, // the network is in memory
				}}
				defer web.CloseIdleConnections()
				upload(b, web, b.Key("alice", "write:/"))
				if stored, err := b.c.Stat(t.Context(), "/s3/box/f"); err != nil || stored.Size != int64(len(content)) {
					t.Errorf("%d bytes are stored: %v", stored.Size, err)
				}
			})
		})
	}
}
