package api

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strconv"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// PageBytes bounds the JSON of one page of a listing, not counting its last entry. A longer listing continues
	// with a cursor.
	PageBytes = 768 << 10
	// flushBytes is how many bytes of a Stream are buffered before they are written.
	flushBytes = 32 << 10
	// wholeBytes is the largest response that is written without checking that the caller reads it fast enough.
	wholeBytes = 64 << 10
)

// Stream is the body of a reply whose JSON is sent while it is being encoded.
type Stream struct {
	Write func(*Encoder) error
}

// JSON is the body of a reply that is JSON already, and charged to its request.
type JSON []byte

// Bytes is the body of a reply that is no JSON and lies in memory, charged to its request.
type Bytes struct {
	ContentType string
	Content     []byte
}

// sent is the body of a reply that has been written already.
type sent struct{}

// send sends a response. An error means that nothing has been sent.
func (s *Server) send(c *Request, response Reply) error {
	switch body := response.Body.(type) {
	case sent:
		return nil
	case Bytes:
		s.setIdentity(c.w)
		c.w.Header().Set("Content-Type", body.ContentType)
		c.w.Header().Set("Content-Length", strconv.Itoa(len(body.Content)))
		c.w.WriteHeader(response.Status)
		_, _ = admission.Calls.Response(c.w).Write(body.Content) // fails when the caller is gone
		return nil
	case *File:
		s.sendFile(c.w, c.Request, body)
		return nil
	case Feed:
		return s.sendFeed(c, body)
	case *Stream:
		s.sendStream(c, response.Status, body)
		return nil
	case JSON:
		s.sendWhole(c, response.Status, body)
		return nil
	}
	encoded, err := json.Marshal(response.Body)
	if err != nil {
		return dfs.Errorf(dfs.Internal, "the response could not be encoded: %w", err)
	}
	if err := c.Bill(len(encoded)); err != nil {
		return err
	}
	s.sendWhole(c, response.Status, encoded)
	return nil
}

// sendWhole sends encoded JSON, followed by a newline.
func (s *Server) sendWhole(c *Request, status int, encoded []byte) {
	s.setIdentity(c.w)
	c.w.extendDeadline()
	header := c.w.Header()
	header.Set("Content-Type", "application/json")
	header.Set("Content-Length", strconv.Itoa(len(encoded)+1)) // with the newline
	c.w.WriteHeader(status)
	encoded = append(encoded, '\n')
	// A write fails only when the caller is gone, so its error is dropped.
	if len(encoded) > wholeBytes {
		_, _ = admission.Calls.Response(c.w).Write(encoded)
	} else {
		_, _ = c.w.Write(encoded)
	}
}

// Bill charges the bytes of a response to the request's memory account. A GET may fail for lack of memory. Any other
// request may have changed something, so it gets its response even beyond the budget.
func (c *Request) Bill(bytes int) error {
	if c.Method == http.MethodGet {
		return c.Account.Take(c.Context(), int64(bytes))
	}
	c.Account.Owe(int64(bytes))
	return nil
}

// sendStream sends a Stream. After an error it cuts the connection, so that the caller cannot mistake the part that it
// has received for the whole response.
func (s *Server) sendStream(c *Request, status int, body *Stream) {
	s.setIdentity(c.w)
	c.w.Header().Set("Content-Type", "application/json")
	c.w.WriteHeader(status)
	e := &Encoder{to: admission.Calls.Response(c.w)}
	err := body.Write(e)
	if err == nil {
		e.data = append(e.data, '\n')
		err = e.flush()
	}
	if err == nil {
		return
	}
	s.Logger.Debug("an answer was not sent to its end", "path", c.URL.Path, "to", c.RemoteAddr, "error", err)
	panic(http.ErrAbortHandler)
}

// Encoder writes JSON piece by piece.
type Encoder struct {
	to   io.Writer
	data []byte
}

// Object writes v, whose JSON must have an empty list called name, and streams count values from element into that
// list. For example, with the name "chunks", {"chunks":[]} becomes {"chunks":[element(0),element(1)]}.
func (e *Encoder) Object(v any, name string, count int, element func(i int) any) error {
	whole, err := json.Marshal(v)
	if err != nil {
		return err
	}
	emptyList := []byte(`"` + name + `":[]`)
	begin, end, found := bytes.Cut(whole, emptyList)
	if !found || bytes.Contains(end, emptyList) {
		return dfs.Errorf(dfs.Internal, "%T has no one list %q", v, name)
	}
	e.data = append(e.data, begin...)
	e.data = append(e.data, `"`+name+`":[`...)
	for i := range count {
		if i > 0 {
			e.data = append(e.data, ',')
		}
		encoded, err := json.Marshal(element(i))
		if err != nil {
			return err
		}
		e.data = append(e.data, encoded...)
		if len(e.data) >= flushBytes {
			if err := e.flush(); err != nil {
				return err
			}
		}
	}
	e.data = append(e.data, ']')
	e.data = append(e.data, end...)
	return nil
}

// flush writes and empties the buffer.
func (e *Encoder) flush() error {
	_, err := e.to.Write(e.data)
	e.data = e.data[:0]
	return err
}
