package api

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
)

// Feed is the body of a reply that goes on as server-sent events (HTML Standard, section 9.2).
// It is called again and again for the next events, and returns within seconds.
type Feed func(context.Context) (protocol.EventPage, error)

// sendFeed sends events until the caller leaves or the feed fails. An error means that nothing
// has been sent.
func (s *Server) sendFeed(c *Request, next Feed) error {
	address := admission.Address(c.RemoteAddr)
	if err := s.entrance.feeds.Take(address); err != nil {
		return err
	}
	defer s.entrance.feeds.Give(address)
	if key := c.By.Key; key != "" {
		if err := s.entrance.feedShares.take(key); err != nil {
			return err
		}
		defer s.entrance.feedShares.give(key)
	}
	controller := http.NewResponseController(c.w)
	// When the NameNode stops, end a write that waits for a slow caller.
	stop := context.AfterFunc(s.Serving, func() { _ = controller.SetWriteDeadline(time.Now()) })
	defer stop()
	s.setIdentity(c.w)
	edge.MarkStream(c.w.Header())
	c.w.WriteHeader(http.StatusOK)
	for s.Serving.Err() == nil && c.Method != http.MethodHead {
		page, failure := next(s.Serving)
		if !c.Expires.IsZero() && !time.Now().Before(c.Expires) {
			failure = access.Ended(c.By.Credential)
		}
		// Even a page without events is sent, which shows when the caller has left.
		_, writeErr := admission.Calls.Response(c.w).Write(formatEvents(&page, failure))
		flushErr := controller.Flush()
		if cmp.Or(writeErr, flushErr, failure) != nil {
			break
		}
		c.Account.Give(c.Account.Used()) // the page is sent, so release its memory
	}
	return nil
}

// formatEvents encodes a page as server-sent events, or failure as an error event if it is not nil.
func formatEvents(page *protocol.EventPage, failure error) (text []byte) {
	if failure != nil {
		data, _ := json.Marshal(protocol.ErrorReply{Error: protocol.BodyOf(failure)}) // strings never fail
		return fmt.Appendf(nil, "event: error\ndata: %s\n\n", data)
	}
	for _, e := range page.Events {
		data, _ := json.Marshal(e) // likewise
		text = fmt.Appendf(text, "id: %d\ndata: %s\n\n", e.Index, dfs.PrintableJSON(data))
	}
	if len(page.Events) == 0 {
		text = fmt.Appendf(text, "id: %d\n\n", page.Index)
	}
	return text
}
