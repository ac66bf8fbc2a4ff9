package api

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/dfs-go/dfs-go/fsm"
)

// RequestInfo is who asked for a change, and for what: the digest is of all that the caller
// sent, so that one request ID is not taken for another request. What this NameNode
// adds, such as where chunks go, is left out, and so are headers: a retry says how old
// it is.
func (c *Request) RequestInfo() fsm.RequestInfo {
	// An ID that was made up here is in the audit log, where a holder of a key may find it.
	if !c.given && (c.requestID == "" || !c.Mode.HasSecret()) {
		return fsm.RequestInfo{ID: c.requestID, By: c.By}
	}
	if c.digest == 0 {
		c.digest = c.sum()
	}
	return fsm.RequestInfo{ID: c.requestID, Digest: c.digest, By: c.By}
}

// sum is never 0, which stands for a digest that is not known.
func (c *Request) sum() uint64 {
	h := sha256.New()
	if c.By.Key != "" { // so that no key gets the response that another was given
		h.Write(binary.LittleEndian.AppendUint64([]byte(c.By.Key+":"), c.By.Generation))
	}
	var length [4]byte
	path := c.URL.Path
	if c.batched {
		path = c.route.Pattern
	}
	for _, text := range []string{c.route.Method, path, c.URL.RawQuery} {
		binary.LittleEndian.PutUint32(length[:], uint32(len(text)))
		h.Write(length[:])
		h.Write([]byte(text))
	}
	h.Write(c.body)
	return max(1, binary.LittleEndian.Uint64(h.Sum(nil)))
}
