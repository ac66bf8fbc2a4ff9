package accesstoken

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Ring is what a DataNode checks requests with. The zero Ring refuses all.
type Ring struct {
	Keys  [][]byte // the result of Mint.Keys for this DataNode
	Epoch uint64   // the cluster's current epoch; access tokens from before Epoch-1 have expired
}

// The rejections of Check, all dfs.Unauthenticated.
var (
	ErrMissing = dfs.Errorf(dfs.Unauthenticated, "this DataNode requires a chunk access token: ask a NameNode for the file, and send the token from its response in %s", protocol.HeaderGrant)
	ErrExpired = dfs.Errorf(dfs.Unauthenticated, "the chunk access token has expired: ask a NameNode again")
	ErrInvalid = dfs.Errorf(dfs.Unauthenticated, "the chunk access token is not valid for this request at this DataNode, or the DataNode has not heard from a leader: ask a NameNode again")
)

// Check verifies, from the headers of a request alone, that a NameNode has allowed it. An access token for reading
// may also be sent as it is, without a signature, so that curl can use it. The Signature is then zero.
func (g Ring) Check(r *http.Request, operation Operation, chunk dfs.ChunkID) (Signature, error) {
	entry, _, _ := strings.Cut(r.Header.Get(protocol.HeaderGrant), ",") // the others are for the rest of the pipeline
	length := ChunkLength(r)
	if r.Method != http.MethodPut {
		length = 0 // the body is no chunk; for the chunks in a batch, CheckItem checks the length
	}
	head, rest, err := g.parse(entry, operation, length)
	if err != nil {
		return Signature{}, err
	}
	// The rest is "NONCE.MAC" for a signed request, or the secret of a token that is sent as it is.
	nonce, sentMAC, signed := strings.Cut(rest, ".")
	for _, key := range g.Keys {
		secret := accessTokenSecret(key, head, chunk)
		if operation == Read && secret.is(rest) {
			return Signature{}, nil
		}
		signature := Signature{secret[:], nonce}
		if signed && signature.requestMAC(r).is(sentMAC) {
			return signature, nil
		}
	}
	return Signature{}, ErrInvalid
}

// CheckBody makes sure that the JSON of a signed request is the one that was signed.
// Errors: ErrInvalid.
func CheckBody(header http.Header, body []byte) error {
	if header.Get(protocol.HeaderGrant) != "" && !equal(header.Get(protocol.HeaderDigest), Digest(body)) {
		return ErrInvalid
	}
	return nil
}

// CheckItem makes sure that a NameNode has allowed an item of a batch: see Prove. Data is
// nil for Read.
func (g Ring) CheckItem(proof string, operation Operation, chunk dfs.ChunkID, data []byte) error {
	head, sentMAC, err := g.parse(proof, operation, int64(len(data)))
	if err != nil {
		return err
	}
	digest := ""
	if operation == Write {
		digest = Digest(data)
	}
	for _, key := range g.Keys {
		if secret := accessTokenSecret(key, head, chunk); itemMAC(secret[:], digest).is(sentMAC) {
			return nil
		}
	}
	return ErrInvalid
}

// parse cuts an entry, "OPERATION.EPOCH.MAXSIZE.REST", into its head and the rest. It refuses the entry if it has
// expired, or if the head does not allow the operation on a chunk of that length. It checks no MAC.
func (g Ring) parse(entry string, operation Operation, length int64) (head, rest string, err error) {
	if entry == "" {
		return "", "", ErrMissing
	}
	_, rest, _ = strings.Cut(entry, ".") // the operation is checked below, with the whole head
	epochText, rest, _ := strings.Cut(rest, ".")
	sizeText, rest, complete := strings.Cut(rest, ".")
	epoch, epochErr := strconv.ParseUint(epochText, 10, 63) // 63 bits, so that epoch+1 cannot overflow
	size, sizeErr := strconv.ParseInt(sizeText, 10, 64)
	if !complete || epochErr != nil || sizeErr != nil {
		return "", "", ErrInvalid
	}
	head = entry[:len(entry)-len(rest)-1]
	wantHead := Scope{Operation: operation, MaxSize: size}.appendHead(make([]byte, 0, maxHeadSize), epoch)
	switch {
	case head != string(wantHead): // another operation, or numbers that are not written as a NameNode writes them
		return "", "", ErrInvalid
	case operation == Write && length > size:
		return "", "", ErrInvalid
	case epoch+1 < g.Epoch:
		return "", "", ErrExpired
	}
	return head, rest, nil
}
