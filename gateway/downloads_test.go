package gateway_test

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func random(size int) []byte {
	data := make([]byte, size)
	rand.Read(data)
	return data
}

// begin returns the body of a download, of which nothing is read yet.
func (s *site) begin(r *http.Request) io.Reader {
	s.t.Helper()
	response, err := port.Transport(s.t).RoundTrip(r)
	s.must(err)
	s.t.Cleanup(func() { _ = response.Body.Close() }) // only read from
	if response.StatusCode != http.StatusOK {
		s.t.Fatalf("%s: %s", r.URL, response.Status)
	}
	return response.Body
}

func (s *site) beginS3(key, target string) io.Reader {
	s.t.Helper()
	r, err := s.overS3(key).Request(s.t.Context(), "GET", target, nil)
	s.must(err)
	return s.begin(r)
}

// The readers have to renew their access tokens for chunks after the object was replaced and then deleted.
// One of them has no key, and so no right to versions.
func TestADownloadSurvivesNewVersions(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s, ctx := newSite(t), t.Context()
		operator, bucket, content := admin.New(s.Operator), s.Operator.Bucket("/s3/data"), random(8<<20)
		s.addKey("reader", "read:/s3/data")
		s.addKey("other", "read:/s3")
		s.must(s.Operator.MkdirAll(ctx, "/s3/data"))
		s.must(bucket.SetVersioning(ctx, true))
		_, err := operator.Grant(ctx, admin.Anonymous, "read:/s3/data")
		s.must(err)
		s.store("/s3/data/dumps/latest", content, client.UploadOptions{ChunkSize: 64 << 10, Replication: new(1)})

		overSFTP, err := s.overSFTP("reader").Open("/s3/data/dumps/latest")
		s.must(err)
		byPath, err := s.Operator.Open(ctx, "/s3/data/dumps/latest")
		s.must(err)
		defer byPath.Close()
		readers := map[string]io.Reader{
			"S3": s.beginS3("reader", "/data/dumps/latest"), "S3 without a key": s.beginS3("", "/data/dumps/latest"),
			"WebDAV": s.begin(s.davRequest("reader", "GET", s.webdav+"/s3/data/dumps/latest")), "SFTP": struct{ io.Reader }{overSFTP}, "the library": byPath,
		}
		read := func(from, to int) {
			t.Helper()
			for name, reader := range readers {
				got := make([]byte, to-from)
				if _, err := io.ReadFull(reader, got); err != nil || !bytes.Equal(got, content[from:to]) {
					t.Fatalf("%s: bytes %d to %d are wrong: %v", name, from, to, err)
				}
			}
		}
		endTokens := func() {
			_, err := operator.RenewKey(ctx, "other", true)
			s.must(err)
			time.Sleep(5 * time.Second)
		}
		read(0, 1<<10)
		for range 70 { // more than one page of versions
			s.store("/s3/data/dumps/latest", []byte("newer"), client.UploadOptions{})
		}
		endTokens()
		read(1<<10, 3<<20)
		_, err = bucket.Delete(ctx, "dumps/latest", client.DeleteObjectOptions{})
		s.must(err)
		endTokens()
		read(3<<20, len(content))
	})
}

// The gateway looks for a noncurrent version with its own credential, which must not outlast the user's right.
func TestADownloadEndsWithTheRightToRead(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s, ctx := newSite(t), t.Context()
		s.addKey("user", "read:/s3/data", "add:/s3/data")
		s.must(s.Operator.MkdirAll(ctx, "/s3/data"))
		s.must(s.Operator.Bucket("/s3/data").SetVersioning(ctx, true))
		s.store("/s3/data/file", random(100<<10), client.UploadOptions{ChunkSize: 1 << 10, Replication: new(1)})
		file, err := s.overSFTP("user").Open("/s3/data/file")
		s.must(err)
		_, err = admin.New(s.Operator).Revoke(ctx, "user", false, "read:/s3/data")
		s.must(err)
		if _, err := file.ReadAt(make([]byte, 10), 90<<10); err == nil {
			t.Error("a key that may only upload has read")
		}
	})
}

func TestAnSFTPDownloadOutlivesARename(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		const request = 32 << 10 // bytes that common clients ask for at once
		s, content := newSite(t), random(2<<20)
		s.addKey("partner", "read:/out")
		s.store("/out/export", content, client.UploadOptions{ChunkSize: 8 << 10, Replication: new(1)})
		c := s.overSFTP("partner")
		downloads := []struct {
			start, before int // where it begins, and how many bytes it reads before the rename
			file          io.ReadSeeker
		}{{start: 0, before: request}, {start: 512 << 10, before: 2 * request}}
		for i, d := range downloads {
			file, err := c.Open("/out/export")
			s.must(err)
			_, err = file.Seek(int64(d.start), io.SeekStart)
			s.must(err)
			for range d.before / request {
				_, err = io.ReadFull(file, make([]byte, request))
				s.must(err)
			}
			downloads[i].file = file
		}
		s.must(s.Operator.Rename(t.Context(), "/out/export", "/out/sent"))
		for _, d := range downloads {
			if rest, err := io.ReadAll(d.file); err != nil || !bytes.Equal(rest, content[d.start+d.before:]) {
				t.Errorf("the download from byte %d has got %d more bytes: %v", d.start, len(rest), err)
			}
		}
	})
}

func TestSFTPFetchesTheLayoutThatItNeeds(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		const chunk = 1 << 10
		var meter memnet.Meter
		s := newSite(t, func(config *gateway.Config) {
			meter.Network = config.Client.Network
			config.Client.Network = &meter
		})
		s.addKey("all", "write:/")
		c, ctx, options := s.overSFTP("all"), t.Context(), client.UploadOptions{ChunkSize: chunk, Replication: new(1)}
		wantAt := func(file io.ReaderAt, content []byte, from, to int) {
			t.Helper()
			got := make([]byte, to-from)
			if _, err := file.ReadAt(got, int64(from)); err != nil || !bytes.Equal(got, content[from:to]) {
				t.Fatalf("bytes %d to %d are wrong: %v", from, to, err)
			}
		}
		cost := func(chunks int) int64 {
			path, content := fmt.Sprint("/", chunks), random(chunks*chunk)
			s.store(path, content, options)
			return meter.During(func() {
				file, err := c.Open(path)
				s.must(err)
				wantAt(file, content, len(content)-10, len(content))
				s.must(file.Close())
			})
		}
		cost(1) // the connections are made
		if small, large := cost(80), cost(400); large > small*3/2 {
			t.Errorf("the end of a file costs %d bytes with 80 chunks, and %d with 400", small, large)
		}

		content := random(200 * chunk)
		s.store("/log", content, options)
		appended, err := c.Open("/log")
		s.must(err)
		replaced, err := c.Open("/log")
		s.must(err)
		downloading, err := c.Open("/log")
		s.must(err)
		_, err = s.Operator.Append(ctx, "/log", bytes.NewReader([]byte("more")), client.UploadOptions{})
		s.must(err)
		wantAt(appended, content, 100*chunk, 101*chunk)
		if got, err := io.ReadAll(struct{ io.Reader }{appended}); err != nil || !bytes.Equal(got, content) {
			t.Errorf("after an append, %d bytes are read: %v", len(got), err)
		}
		for i := range 70 {
			wantAt(downloading, content, i*chunk, (i+1)*chunk)
		}
		s.store("/log", random(200*chunk), options)
		wantAt(downloading, content, 190*chunk, 200*chunk)
		if _, err := replaced.ReadAt(make([]byte, 10), 190*chunk); err == nil || os.IsNotExist(err) {
			t.Errorf("a read of content that is gone: %v", err)
		}

		s.store("/edited", content, options)
		edited, err := c.OpenFile("/edited", os.O_RDWR)
		s.must(err)
		wantAt(edited, content, 150*chunk, 151*chunk)
		copy(content[10:], "changed")
		_, err = edited.WriteAt([]byte("changed"), 10)
		s.must(err)
		s.must(edited.Close())
		inproc.Expect(t, s.Operator, "/edited", content)
	})
}

// The gateway has the least memory. Slow downloads take all the places of one address.
func TestSlowDownloadsHoldLittle(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s, ctx, content := newSite(t), t.Context(), random(5<<20)
		s.addKey("all", "write:/s3")
		s.store("/s3/data/video", content, client.UploadOptions{})
		all := s.overS3("all")
		upload := "/data/parts?uploadId=" + all.Do(ctx, "POST", "/data/parts?uploads", nil).Field("UploadId")
		etag := all.Do(ctx, "PUT", upload+"&partNumber=1", content).Header.Get("ETag")

		var viewers []io.Reader
		for range 96 {
			viewers = append(viewers, s.beginS3("all", "/data/video"))
		}
		const step, steps = 128 << 10, 6
		watch := func() {
			time.Sleep(time.Second)
			for _, viewer := range viewers {
				_, err := io.CopyN(io.Discard, viewer, step)
				s.must(err)
			}
		}
		for range steps {
			watch()
		}
		if borrowed := s.gateway.Borrowed(); borrowed != 0 {
			t.Errorf("slow downloads have borrowed %d bytes", borrowed)
		}

		began := time.Now()
		for _, a := range []gateways.Answer{
			all.Do(ctx, "POST", upload, gateways.Completion(etag)),
			all.Do(ctx, "PUT", "/data/copy", nil, "X-Amz-Copy-Source", "/data/video"),
			all.Do(ctx, "HEAD", "/data/video", nil),
			all.Do(ctx, "GET", "/data", nil),
		} {
			s.must(a.OK())
		}
		if waited := time.Since(began); waited > 5*time.Second || s.gateway.TurnedAway() != 0 {
			t.Errorf("requests that move no data have waited for %s", waited)
		}

		refused := make(chan string)
		go func() { refused <- all.Do(ctx, "GET", "/data/video", nil).Result() }()
		time.Sleep(15 * time.Second)
		watch()
		if got := <-refused; got != "503 SlowDown" || s.gateway.TurnedAway() != 1 {
			t.Errorf("one download too many gets %s, and %d were turned away", got, s.gateway.TurnedAway())
		}
		rest, err := io.ReadAll(viewers[0])
		if err != nil || !bytes.Equal(rest, content[(steps+1)*step:]) {
			t.Errorf("the rest of a slow download is wrong: %d bytes, %v", len(rest), err)
		}
	})
}

// The client takes the first 6 MiB at once, so that the gateway writes wide pieces to it.
func TestADownloadThatTurnsSlowFinishes(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s, content := newSite(t), random(7<<20)
		s.addKey("reader", "read:/s3")
		s.store("/s3/data/video", content, client.UploadOptions{})
		var got bytes.Buffer
		body := s.beginS3("reader", "/data/video")
		_, err := io.CopyN(&got, body, 6<<20)
		for err == nil {
			time.Sleep(time.Second)
			_, err = io.CopyN(&got, body, 5<<10)
		}
		if err != io.EOF || !bytes.Equal(got.Bytes(), content) {
			t.Errorf("the download has ended after %d bytes: %v", got.Len(), err)
		}
	})
}
