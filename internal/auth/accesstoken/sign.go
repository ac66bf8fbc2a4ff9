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

// Signature holds the secret and the nonce with which one request to one DataNode is signed. Both sides use it again
// to sign and check the response. A request without an access token has the zero Signature.
type Signature struct {
	secret []byte
	nonce  string
}

// IsZero tells whether the request was not signed.
func (s Signature) IsZero() bool { return s.nonce == "" }

// requestMAC returns the MAC of everything that decides what a request does. The secret is already bound to the
// DataNode and the chunk.
func (s Signature) requestMAC(r *http.Request) tag {
	return mac(s.secret, nil, "request", s.nonce, r.Method, r.URL.Path, strconv.FormatInt(r.ContentLength, 10),
		r.Header.Get(protocol.HeaderChecksum), r.Header.Get("Range"), r.Header.Get("If-Range"), r.Header.Get(protocol.HeaderDigest))
}

// Sign signs a request, whose other headers must be final, for the first DataNode and for those behind it in a
// pipeline. It sets protocol.HeaderGrant to a comma-separated list with one entry for each DataNode. Without any
// access token it sets nothing. It returns the Signature for the first DataNode.
func Sign(r *http.Request, first protocol.AccessToken, behind []protocol.Target) Signature {
	entries, signature := entryFor(r, first)
	for _, target := range behind {
		entry, _ := entryFor(r, target.Ticket)
		entries += "," + entry
	}
	if len(entries) > len(behind) { // there is more than the commas
		r.Header.Set(protocol.HeaderGrant, entries)
	}
	return signature
}

// entryFor signs a request with one access token. It returns the entry "HEAD.NONCE.MAC", or "" without a token.
func entryFor(r *http.Request, t protocol.AccessToken) (string, Signature) {
	if t == "" {
		return "", Signature{}
	}
	headAndDot, secret := splitToken(t)
	s := Signature{[]byte(secret), rand.Text()}
	return headAndDot + s.nonce + "." + s.requestMAC(r).String(), s
}

// splitToken cuts "HEAD.SECRET" into "HEAD." and "SECRET".
func splitToken(t protocol.AccessToken) (headAndDot, secret string) {
	cut := strings.LastIndexByte(string(t), '.') + 1
	return string(t[:cut]), string(t[cut:])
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

// Prove returns the proof, "HEAD.MAC", that the caller holds the access token for one item of a batch, or ""
// without an access token. The argument digest is the Digest of a chunk to store, and "" for a chunk to read. So an
// eavesdropper can repeat the item, with these very bytes, and make no other.
func Prove(t protocol.AccessToken, digest string) string {
	if t == "" {
		return ""
	}
	headAndDot, secret := splitToken(t)
	return headAndDot + itemMAC([]byte(secret), digest).String()
}

func itemMAC(secret []byte, digest string) tag { return mac(secret, nil, "item", digest) }
