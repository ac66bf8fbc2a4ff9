package simulation

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// The first chunks of the file would fit.
func TestAnUploadThatCannotFitIsRefusedAtOnce(t *testing.T) {
	const size, rejection = 1 << 30, "no space for a file of 1024 MiB"
	virtual.Parallel(t, func(t *testing.T) {
		b := New(t, Server{Disks: []int64{reserve + 400<<20}})
		b.WaitReady()
		_, err := b.Dfs("mkdir", "-p", "/s3/box")
		b.must(err)
		image := b.Path("image")
		b.must(os.WriteFile(image, nil, 0o600))
		b.must(os.Truncate(image, size))
		for _, args := range [][]string{{"put", image, "/image"}, {"append", image, "/image"}} {
			if _, err := b.Dfs(args...); err == nil || !strings.Contains(err.Error(), rejection) {
				t.Errorf("%s: %v", args[0], err)
			}
		}

		key := b.Key("alice", "write:/")
		transport := &http.Transport{
			DialContext:     func(ctx context.Context, _, address string) (net.Conn, error) { return b.Dial(ctx, address) },
			TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ExpectContinueTimeout: time.Minute,
		}
		defer transport.CloseIdleConnections()
		bearer := func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+key) }
		for url, authorize := range map[string]func(*http.Request){
			b.Address("s1", S3Port) + "/box/image": func(r *http.Request) {
				const unsigned = "UNSIGNED-PAYLOAD"
				r.Header.Set("X-Amz-Content-Sha256", unsigned)
				b.must(v4.NewSigner().SignHTTP(t.Context(), aws.Credentials{AccessKeyID: "alice", SecretAccessKey: key}, r, unsigned, "s3", "us-east-1", time.Now()))
			},
			b.Address("s1", WebDAVPort) + "/image":                                func(r *http.Request) { r.SetBasicAuth("alice", key) },
			b.Address("s1", NameNodePort) + "/ui/api/content?path=/image":         bearer,
			b.Address("s1", NameNodePort) + "/ui/api/object?path=/s3/box&key=img": bearer,
		} {
			file, err := os.Open(image)
			b.must(err)
			request, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "https://"+url, file)
			b.must(err)
			request.ContentLength = size
			request.Header.Set("Expect", "100-continue")
			authorize(request)
			response, err := transport.RoundTrip(request)
			b.must(err)
			body, err := io.ReadAll(response.Body)
			b.must(errors.Join(err, response.Body.Close()))
			if response.StatusCode != http.StatusInsufficientStorage || !strings.Contains(string(body), rejection) {
				t.Errorf("%s: %s: %s", url, response.Status, body)
			}
		}
	})
}

// Each server has 16 MiB free, and 24 MiB in the file /dir/old.
func TestAnUploadThatMayFitBegins(t *testing.T) {
	const old, free = 24 << 20, 16 << 20
	for name, c := range map[string]struct {
		command string
		size    int64
		inexact bool
		begins  bool
	}{
		"it fits":              {size: free, begins: true},
		"it does not":          {size: free + 6<<20},
		"the size is a guess":  {size: 1 << 30, inexact: true, begins: true},
		"dedup":                {command: "policy set /dir --dedup on", size: 1 << 30, begins: true},
		"compression":          {command: "policy set /dir --compression zstd", size: 1 << 30, begins: true},
		"garbage":              {command: "rm -f --permanent /dir/old", size: free + old - 4<<20, begins: true},
		"too little garbage":   {command: "rm -f --permanent /dir/old", size: free + old + 10<<20},
		"coding":               {command: "policy set /dir --redundancy 2+1 --allow-weaker --encode-after 1h", size: free + old/2 + 12<<20, begins: true},
		"coding frees too few": {command: "policy set /dir --redundancy 2+1 --allow-weaker --encode-after 1h", size: 2 * (free + old)},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				server := Server{Disks: []int64{reserve + 100<<20}}
				b := New(t, server, server, server)
				b.WaitReady()
				user := b.Client()
				_, err := b.Dfs("mkdir", "/dir")
				b.must(err)
				_, err = user.Upload(t.Context(), "/dir/old", bytes.NewReader(make([]byte, old)), client.UploadOptions{Size: old})
				b.must(err)
				if c.command != "" {
					_, err = b.Dfs(strings.Fields(c.command)...)
					b.must(err)
				}
				time.Sleep(20 * time.Second) // for the replicas to settle
				for _, id := range b.Servers() {
					b.FillDisk(b.Dirs(id)[0], reserve+free)
				}
				time.Sleep(10 * time.Second) // for the heartbeats
				begun := errors.New("the upload has begun")
				_, err = user.Upload(t.Context(), "/dir/new", iotest.ErrReader(begun), client.UploadOptions{Size: c.size, ExactSize: !c.inexact, ChunkSize: 128 << 10})
				if errors.Is(err, begun) != c.begins || errors.Is(err, client.ErrNoSpace) == c.begins {
					t.Errorf("%v", err)
				}
			})
		})
	}
}
