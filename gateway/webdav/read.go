package webdav

import (
	"bufio"
	"cmp"
	"fmt"
	"html"
	"mime"
	"net/http"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// inert keeps a page from running scripts or loading anything: it would do so with the
	// password that the browser remembers.
	inert = "default-src 'none'; style-src 'unsafe-inline'; img-src 'self'; media-src 'self'; frame-ancestors 'none'"

	listingBytes = 512 << 10 // of a page of entries, about
	bufferBytes  = 32 << 10  // of a long response
)

func (c *request) get() error {
	if !c.exists && c.Request.Method == http.MethodGet {
		return c.user.ExplainMissing(c.Context, c.path.String(), c.requireExists())
	}
	if err := c.requireVisible(); err != nil {
		return err
	}
	c.Header().Set("Cache-Control", "private, no-cache")
	if c.entry.IsDir() {
		return c.browse()
	}
	// Reserve memory for the part of the file's list of chunks that the range needs.
	share := float64(c.needed().Length) / float64(max(c.entry.Size, 1))
	if err := c.Account.Take(c.Context, int64(share*float64(c.entry.Chunks))*gateway.ChunkRecord); err != nil { // held while it waits for an allowance, too
		return err
	}
	file, err := c.user.OpenWith(c.Context, c.path.String(), client.OpenOptions{Range: func(e client.Entry) client.Range {
		c.entry = e
		return c.needed()
	}})
	if err != nil {
		return err
	}
	defer file.Close() // only read from
	c.entry = file.Entry()
	if err := c.checkUnchanged(); err != nil {
		return err
	}
	c.Header().Set("ETag", gateway.ETag(c.entry))
	c.Header().Set("Last-Modified", httpTime(c.entry.MTime))
	if c.notModified() {
		c.WriteHeader(http.StatusNotModified)
		return nil
	}
	return c.send(file)
}

// notModified tells whether the client has the file already: by If-None-Match (known), or else by If-Modified-Since.
func (c *request) notModified() bool {
	since, err := http.ParseTime(c.header("If-Modified-Since"))
	return c.known() || c.header("If-None-Match") == "" && err == nil && !c.modified().After(since)
}

// needed returns the bytes of the file that the response will have.
func (c *request) needed() client.Range {
	if c.Request.Method == http.MethodHead || c.notModified() || c.checkUnchanged() != nil {
		return client.Range{}
	}
	offset, length, _ := c.rangeOf(c.entry)
	return client.Range{Offset: offset, Length: length}
}

// rangeOf returns the bytes of a file that the request asks for.
func (c *request) rangeOf(e client.Entry) (offset, length int64, status int) {
	wanted := c.header("Range")
	if only := c.header("If-Range"); only != "" && only != gateway.ETag(e) && only != httpTime(e.MTime) {
		wanted = "" // the file has changed, so all of it is sent
	}
	return parseRange(wanted, e.Size)
}

func (c *request) send(file *client.File) error {
	h := c.Header()
	offset, length, status := c.rangeOf(c.entry)
	switch status {
	case http.StatusRequestedRangeNotSatisfiable:
		h.Set("Content-Range", fmt.Sprintf("bytes */%d", file.Size()))
		c.Reply(status, plainText, fmt.Appendf(nil, "the file has only %d bytes\n", file.Size()))
		return nil
	case http.StatusPartialContent:
		h.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", offset, offset+length-1, file.Size()))
	}
	h.Set("Accept-Ranges", "bytes")
	h.Set("Content-Security-Policy", "sandbox; "+inert)
	h.Set("Content-Type", typeOf(c.entry))
	h.Set("Content-Length", strconv.FormatInt(length, 10))
	if c.Request.Method == http.MethodHead {
		c.WriteHeader(status)
		return nil
	}
	return c.Send(status, file, offset, length)
}

// parseRange answers anything but one range of bytes with the whole file, as RFC 9110 allows.
func parseRange(header string, size int64) (offset, length int64, status int) {
	unit, positions, _ := strings.Cut(header, "=")
	wanted, ok := dfs.ParseByteRange(unit + "=" + strings.TrimSpace(positions))
	if !ok {
		return 0, size, http.StatusOK
	}
	offset, length = wanted.Within(size)
	if length == 0 {
		return 0, 0, http.StatusRequestedRangeNotSatisfiable
	}
	return offset, length, http.StatusPartialContent
}

func httpTime(t time.Time) string { return t.UTC().Format(http.TimeFormat) }

func typeOf(e client.Entry) string {
	stored, _ := e.Attributes.Get("content-type")
	return cmp.Or(stored, mime.TypeByExtension(path.Ext(e.Path)), "application/octet-stream")
}

// name returns the path of the request as the protocol shows it.
func (c *request) name() string { return path.Clean("/" + c.Request.URL.Path) }

// members goes through the directory of the request. WebDAV knows no symbolic links, so each is
// shown as what it leads to, or not at all.
func (c *request) members(visit func(name string, e client.Entry) error) error {
	if err := c.Account.Take(c.Context, listingBytes); err != nil {
		return err
	}
	dir := c.name()
	for e, err := range c.user.List(c.Context, c.path.String()) {
		if err != nil {
			return err
		}
		name := path.Join(dir, e.Name)
		if e.Type == client.TypeSymlink {
			target, err := c.find(name, true)
			keyEnded := c.user.Name != "" && dfs.CodeOf(err) == dfs.Unauthenticated
			if keyEnded || err != nil && gateway.Status(err) >= http.StatusInternalServerError {
				return err
			} else if !target.exists {
				continue
			}
			e = target.entry
		}
		if err := visit(name, e); err != nil {
			return err
		}
	}
	return nil
}

// respond returns a buffered writer for a response that may be long. The status is sent with the first bufferBytes,
// so an early failure still gets a proper error response. Once a write has failed, all later writes fail.
func (c *request) respond(status int, contentType string) *bufio.Writer {
	c.Header().Set("Content-Type", contentType)
	return bufio.NewWriterSize(withStatus{c.Exchange, status}, bufferBytes)
}

type withStatus struct {
	x      *gateway.Exchange
	status int
}

func (w withStatus) Write(p []byte) (int, error) {
	w.x.WriteHeader(w.status)
	return w.x.Write(p)
}

// browse shows a directory to a browser.
func (c *request) browse() error {
	c.Header().Set("Content-Security-Policy", inert)
	w := c.respond(http.StatusOK, "text/html; charset=utf-8")
	if c.Request.Method == http.MethodHead {
		return nil
	}
	fmt.Fprintf(w, `<!DOCTYPE html>
<html lang="en"><meta name="viewport" content="width=device-width"><title>%s</title>
<style>body{font-family:sans-serif}td,th{padding:0 1em 0 0;text-align:left}td:nth-child(2){text-align:right}</style>
<h1>%[1]s</h1>
<table><tr><th>Name<th>Bytes<th>Changed (UTC)
`, html.EscapeString(dfs.Printable(c.name())))
	if c.name() != "/" {
		fmt.Fprintf(w, "<tr><td><a href=\"%s\">../</a><td><td>\n", href(path.Dir(c.name()), true))
	}
	err := c.members(func(name string, e client.Entry) error {
		label, size := path.Base(name), strconv.FormatInt(e.Size, 10)
		if e.IsDir() {
			label, size = label+"/", ""
		}
		_, err := fmt.Fprintf(w, "<tr><td><a href=\"%s\">%s</a><td>%s<td>%s\n", href(name, e.IsDir()), html.EscapeString(label), size, e.MTime.UTC().Format(time.DateTime))
		return err
	})
	if err != nil {
		return err
	}
	fmt.Fprintln(w, "</table></html>")
	return w.Flush()
}
