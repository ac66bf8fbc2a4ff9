package dashboard

import (
	"bufio"
	"crypto/rand"
	"errors"
	"io"
	"mime"
	"net/url"
	"path"
	"strconv"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	transferChunks = 2
	transferBytes  = transferChunks * dfs.DefaultChunkSize
	maxUpload      = int64(dfs.DefaultChunkSize) * maxChunks
	maxPreview     = 8 << 20
	ticketLife     = 30 * time.Second
)

// upload stores the body as a file, which appears only when all of it has come.
func upload(c *call) (any, error) {
	body, err := pace.Body(c.w, c.r, maxUpload, nil, 0)
	if err != nil {
		return nil, err
	}
	// With Create, unlike Upload, nobody reads the body after this function has returned.
	file, err := c.client.Create(c.ctx, c.path(), client.UploadOptions{
		Size: c.r.ContentLength, Overwrite: c.query.Has("overwrite"), ChunkSize: dfs.DefaultChunkSize, Buffers: transferChunks,
	})
	if err != nil {
		return nil, err
	}
	defer file.Abort()
	if _, err := io.Copy(file, &body); err != nil {
		return nil, err
	}
	c.unread = false
	if err := body.Finish(c.w); err != nil {
		return nil, err
	}
	if err := file.Close(); err != nil {
		return nil, err
	}
	return file.Result(), nil
}

// preview sends the first "length" bytes of a file.
func preview(c *call) (any, error) {
	length, err := c.number("length")
	if err != nil {
		return nil, err
	}
	return nil, c.send(min(length, maxPreview))
}

func download(c *call) (any, error) { return nil, c.send(client.ToTheEnd) }

// send answers with at most so many bytes of a file, as something that no browser shows or runs.
// The status waits for the first bytes, so that a file that cannot be read gets a refusal.
func (c *call) send(length int64) error {
	if _, err := c.modestFile(); err != nil {
		return err
	}
	file, err := c.client.Open(c.ctx, c.path())
	if err != nil {
		return err
	}
	defer file.Close() // only read from
	if length == client.ToTheEnd || length > file.Size() {
		length = file.Size()
	}
	// WriteRange may leave a Write behind when it fails, which a pipe can take and a ResponseWriter cannot.
	out, in := io.Pipe()
	var fetching sync.WaitGroup
	fetching.Go(func() { in.CloseWithError(file.WriteRange(in, 0, length, transferBytes)) })
	defer fetching.Wait()
	defer out.Close()
	content := bufio.NewReaderSize(out, 64<<10)
	if _, err := content.Peek(1); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	h := c.w.Header()
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'; frame-ancestors 'none'")
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": path.Base(c.path())}))
	h.Set("Content-Length", strconv.FormatInt(length, 10))
	_, err = content.WriteTo(c.begin("application/octet-stream"))
	return err
}

// ticket stands in for a key in the URL of one download. A browser writes to its disk only what
// it fetches by a link, and a link has no header for a key.
type ticket struct {
	key, path string
	address   string // of the viewer
	expires   time.Time
}

func (d *Dashboard) issueTicket(c *call) (any, error) {
	// The page can show a refusal now; of the download itself it learns nothing.
	file, err := c.modestFile()
	if err != nil {
		return nil, err
	}
	if file.IsDir() {
		return nil, dfs.Errorf(dfs.IsDirectory, "%s is a directory; 'dfs get -r' downloads those", file.Path)
	}
	id := rand.Text()
	d.tickets.Add(id, ticket{c.key, c.path(), admission.Address(c.r.RemoteAddr), time.Now().Add(ticketLife)})
	return map[string]string{"url": apiPrefix + "download?ticket=" + id}, nil
}

// redeemTicket makes a call that of whoever got the ticket. Its URL stays in the history of the
// browser, so it works once.
func (d *Dashboard) redeemTicket(c *call) error {
	id := c.query.Get("ticket")
	t, _ := d.tickets.Peek(id)
	if !d.tickets.Remove(id) || t.address != admission.Address(c.r.RemoteAddr) || time.Now().After(t.expires) {
		return dfs.Errorf(dfs.Forbidden, "this link works once, for %s, and for the browser that asked for it; download the file again from the dashboard", ticketLife)
	}
	c.key, c.query = t.key, url.Values{"path": {t.path}}
	return nil
}
