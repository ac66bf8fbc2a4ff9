package api

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/dfs-go/dfs-go/fsm"
)

// RequestInfo returns who asks for a change, the request ID, and a digest of the request. The state machine remembers
// results by ID, and compares digests to reject an ID that is reused for a different request. The digest covers the
// caller's key, the method, the path, the query and the body. It leaves out what this NameNode adds, such as where
// chunks go, and the headers, which differ in a retry: one of them gives its age.
func (c *Request) RequestInfo() fsm.RequestInfo {
	// An ID that the caller has chosen always gets a digest. Any other ID is empty, or was made up by this NameNode.
	// A made-up ID needs a digest only if the cluster has a secret, and so tells callers apart by their access keys:
	// another caller could find the ID in the audit log, and send it to get the remembered response.
	noIDOrNoSecret := c.requestID == "" || !c.Mode.HasSecret()
	if !c.hasCallersID && noIDOrNoSecret {
		return fsm.RequestInfo{ID: c.requestID, By: c.By}
	}
	if c.digest == 0 {
		c.digest = c.sum()
	}
	return fsm.RequestInfo{ID: c.requestID, Digest: c.digest, By: c.By}
}

// sum computes the digest. It is never 0, which stands for a digest that is not known.
func (c *Request) sum() uint64 {
	h := sha256.New()
	if c.By.Key != "" { // so that no key gets the response that another was given
		h.Write(binary.LittleEndian.AppendUint64([]byte(c.By.Key+":"), c.By.Generation))
	}
	var length [4]byte
	// An item of a batch may carry the URL of the batch. It hashes the pattern of its own route instead, so that it
	// has the same digest as the plain request with which the client retries it.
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
