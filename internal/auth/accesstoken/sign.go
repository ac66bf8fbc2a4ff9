package accesstoken

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Signature is that of one request at one DataNode, and proves the response to it. The zero
// Signature is that of a request without an access token.
type Signature struct {
	secret []byte
	nonce  string
}

// IsZero tells whether the request was not signed.
func (s Signature) IsZero() bool { return s.nonce == "" }

// of returns the MAC of everything that decides what a request does. The secret is already bound to the DataNode
// and the chunk.
func (s Signature) of(r *http.Request) tag {
	return mac(s.secret, nil, "request", s.nonce, r.Method, r.URL.Path, strconv.FormatInt(r.ContentLength, 10),
		r.Header.Get(protocol.HeaderChecksum), r.Header.Get("Range"), r.Header.Get("If-Range"), r.Header.Get(protocol.HeaderDigest))
}

// Sign signs a request that is complete, for the DataNode that gets it and for those
// behind it in a pipeline. It sets protocol.HeaderGrant to one entry for each,
// "HEAD.NONCE.MAC" or nothing, with commas between. Without any access token it does nothing.
func Sign(r *http.Request, first protocol.AccessToken, behind []protocol.Target) Signature {
	entries, signature := entryFor(r, first)
	for _, target := range behind {
		entry, _ := entryFor(r, target.Ticket)
		entries += "," + entry
	}
	if len(entries) > len(behind) {
		r.Header.Set(protocol.HeaderGrant, entries)
	}
	return signature
}

func entryFor(r *http.Request, t protocol.AccessToken) (string, Signature) {
	if t == "" {
		return "", Signature{}
	}
	cut := strings.LastIndexByte(string(t), '.') + 1
	s := Signature{[]byte(t[cut:]), rand.Text()}
	return string(t[:cut]) + s.nonce + "." + s.of(r).String(), s
}

// Behind returns the value of protocol.HeaderGrant for the DataNode that comes so many
// hops later in the pipeline; "" for none.
func Behind(entries string, hops int) string {
	for range hops {
		_, entries, _ = strings.Cut(entries, ",")
	}
	return entries
}

// Digest is the value of protocol.HeaderDigest for a body.
func Digest(body []byte) string {
	digest := sha256.Sum256(body)
	return base64.RawURLEncoding.EncodeToString(digest[:])
}

// OfResponse is the value of protocol.HeaderResponseMAC.
func (s Signature) OfResponse(status int, body []byte) string {
	return mac(s.secret, body, "answer", s.nonce, strconv.Itoa(status)).String()
}

// CheckResponse refuses a response that the DataNode has not given to this very request.
// Errors: dfs.Unauthenticated.
func (s Signature) CheckResponse(header http.Header, status int, body []byte) error {
	if !equal(header.Get(protocol.HeaderResponseMAC), s.OfResponse(status, body)) {
		return dfs.Errorf(dfs.Unauthenticated, "the response is not signed by the DataNode that was asked")
	}
	return nil
}

// Prove shows for one item of a batch that the caller holds its access token: "HEAD.MAC", or ""
// without an access token. Digest is the Digest of a chunk to store, and "" for one to read. So a
// listener can repeat the item, with these very bytes, and make no other.
func Prove(t protocol.AccessToken, digest string) string {
	if t == "" {
		return ""
	}
	cut := strings.LastIndexByte(string(t), '.') + 1
	return string(t[:cut]) + itemMAC([]byte(t[cut:]), digest).String()
}

func itemMAC(secret []byte, digest string) tag { return mac(secret, nil, "item", digest) }
