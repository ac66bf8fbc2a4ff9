package simulation

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// Only the server's link to itself takes time. Through it, 60 chunks would take 15 round trips or more.
func TestAServerReadsItsReplicasWithoutTheNetwork(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		const chunks, chunkSize, roundTrip = 60, 128 << 10, 2 * time.Millisecond
		b, ctx := New(t, Server{}), t.Context()
		key, content := b.Key("alice", "admin"), make([]byte, chunks*chunkSize)
		rand.Read(content)
		_, err := b.Client().Upload(ctx, "/s3/data/f", bytes.NewReader(content), client.UploadOptions{ChunkSize: chunkSize})
		b.must(err)

		web := &http.Client{Transport: &http.Transport{
			DialContext:     func(ctx context.Context, _, address string) (net.Conn, error) { return b.Dial(ctx, address) },
			TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, // the network is in memory
		}}
		defer web.CloseIdleConnections()
		get := func(url string, authorize func(*http.Request)) ([]byte, error) {
			r, err := http.NewRequestWithContext(ctx, "GET", url, nil)
			b.must(err)
			authorize(r)
			response, err := web.Do(r)
			b.must(err)
			defer response.Body.Close()
			return io.ReadAll(response.Body)
		}
		conn, err := b.Dial(ctx, b.Address("s1", SFTPPort))
		b.must(err)
		sftp, hangUp, err := gateways.SFTP(conn, "alice", key, time.Hour)
		b.must(err)
		defer hangUp()

		b.Net.Delay("s1", "s1", roundTrip/2)
		for name, download := range map[string]func() ([]byte, error){
			"S3": func() ([]byte, error) {
				response := gateways.NewS3("https://"+b.Address("s1", S3Port), "alice", key).Over(web).Do(ctx, "GET", "/data/f", nil)
				return []byte(response.Body), response.OK()
			},
			"WebDAV": func() ([]byte, error) {
				return get("https://"+b.Address("s1", WebDAVPort)+"/s3/data/f", func(r *http.Request) { r.SetBasicAuth("alice", key) })
			},
			"SFTP": func() ([]byte, error) {
				file, err := sftp.Open("/s3/data/f")
				b.must(err)
				defer file.Close()
				return io.ReadAll(file)
			},
			"the dashboard": func() ([]byte, error) {
				url := "https://" + b.Address("s1", NameNodePort) + "/ui/api/content?path=/s3/data/f&length=8000000"
				return get(url, func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+key) })
			},
		} {
			var took time.Duration
			for range 2 { // the first makes the connections
				began := time.Now()
				got, err := download()
				if took = time.Since(began); err != nil || !bytes.Equal(got, content) {
					t.Fatalf("%s gives %.200q: %v", name, got, err)
				}
			}
			if took > 8*roundTrip {
				t.Errorf("%s takes %d round trips through the server's own socket", name, took/roundTrip)
			}
		}
	})
}
