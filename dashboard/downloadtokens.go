package dashboard

import (
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const tokenLife = 30 * time.Second

// downloadToken stands in for a key in the URL of one download. A browser writes to its disk only what
// it fetches by a link, and a link has no header for a key.
type downloadToken struct {
	key     string // the viewer's, with which the download runs
	address string // of the viewer
	expires time.Time

	mu     sync.Mutex
	send   func(*request) error // nil once it is redeemed
	result downloadResult
}

// downloadResult tells the page how a download has ended, because the browser does not tell it.
type downloadResult struct {
	Done   bool          `json:"done"`
	Failed []objectError `json:"failed,omitempty"`
}

// objectError is a failure, and the key of its object if it has one.
type objectError struct {
	Key     string `json:"key,omitempty"`
	Message string `json:"message"`
}

func (e objectError) Error() string { return e.Message }

func failedWith(message string) downloadResult {
	return downloadResult{Done: true, Failed: []objectError{{Message: message}}}
}

// offer is a download for the page to start, unless some of it has failed already.
type offer struct {
	URL    string        `json:"url,omitempty"`
	Ticket string        `json:"ticket,omitempty"` // the download token
	Failed []objectError `json:"failed,omitempty"`
}

// issueDownloadToken returns the link of a download. The function send runs later, with the request that follows
// the link, so it must not capture c.
func (d *Dashboard) issueDownloadToken(c *request, send func(*request) error) offer {
	id := rand.Text()
	d.downloadTokens.Add(id, &downloadToken{key: c.key, address: admission.Address(c.r.RemoteAddr), expires: time.Now().Add(tokenLife), send: send})
	return offer{URL: apiPrefix + "download?ticket=" + id, Ticket: id}
}

// redeem uses up the token and returns its send function, or nil if the token is used, expired or from another
// address. A token works only once, because its URL stays in the browser's history.
func (t *downloadToken) redeem(address string) func(*request) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	send := t.send
	t.send = nil
	if send == nil {
		return nil
	}
	if t.address != address || time.Now().After(t.expires) {
		t.result = failedWith("the link of the download was used too late, or from another address")
		return nil
	}
	return send
}

// download serves the link of a download with the key of the viewer who got the token, and records the result.
func (d *Dashboard) download(c *request) error {
	var send func(*request) error
	t, known := d.downloadTokens.Peek(c.query.Get("ticket"))
	if known {
		send = t.redeem(admission.Address(c.r.RemoteAddr))
	}
	if send == nil {
		return dfs.Errorf(dfs.Forbidden, "this link works once, for %s, and for the browser that asked for it; download the file again from the dashboard", tokenLife)
	}
	c.key = t.key
	_, err := d.serveInSlot(c, route{d.transfers, func(c *request) (any, error) { return nil, send(c) }})

	result := downloadResult{Done: true}
	var failed objectError
	switch {
	case err == nil: // done, without failures
	case c.r.Context().Err() != nil:
		result = failedWith("the download was cancelled, or its connection was lost")
	case errors.As(err, &failed):
		result.Failed = []objectError{failed}
	default:
		result = failedWith(dfs.MessageOf(err))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.result = result
	return err
}

// downloadResult tells the page, which polls for it, how a download has ended. Only the key that got the token may
// ask.
func (d *Dashboard) downloadResult(c *request) (any, error) {
	t, known := d.downloadTokens.Get(c.query.Get("ticket"))
	if !known || subtle.ConstantTimeCompare([]byte(t.key), []byte(c.key)) != 1 {
		return failedWith("this NameNode does not know how the download has ended; see the browser's list of downloads"), nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.send != nil && time.Now().After(t.expires) {
		return failedWith("the browser did not start the download; allow downloads and pop-ups for this page"), nil
	}
	return t.result, nil
}
