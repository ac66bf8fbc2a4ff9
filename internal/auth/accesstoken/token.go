package accesstoken

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"strconv"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Operation is what an access token allows.
type Operation byte

// The operations, by their letters in the text of an access token.
const (
	Read    Operation = 'r' // get a chunk, or say that it looks bad
	Write   Operation = 'w' // store a chunk
	Stat    Operation = 's' // ask which chunks are held
	Probe   Operation = 'p' // ask the DataNode about itself
	Inspect Operation = 'i' // what only admins may: logs, profiles, scrubs, where chunks lie
)

// OperationOf returns the operation that a route of a DataNode needs, 0 when no access token
// allows it.
func OperationOf(route *protocol.Route) Operation {
	switch {
	case route.Permission == protocol.Read:
		return Read
	case route.Permission == protocol.Write:
		return Write
	case route.Permission == protocol.Admin:
		return Inspect
	case *route == protocol.StatChunks, *route == protocol.ChunkContents:
		return Stat
	case route.Server == "": // a route that every daemon serves
		return Probe
	}
	return 0
}

// Scope is what an access token is for.
type Scope struct {
	Operation Operation
	Chunk     dfs.ChunkID // set only for Read and Write
	MaxSize   int64       // for Write, the most bytes to store; for Read, 0 or a voucher (see Mint.Decoders)
}

// maxHeadSize is how many bytes any head fits into.
const maxHeadSize = 48

// appendHead appends the part of an access token that everybody may see: "w.EPOCH.MAXSIZE". The
// chunk is left out, because the request names it.
func (s Scope) appendHead(text []byte, epoch uint64) []byte {
	text = append(text, byte(s.Operation), '.')
	text = append(strconv.AppendUint(text, epoch, 10), '.')
	return strconv.AppendInt(text, s.MaxSize, 10)
}

// accessTokenSecret is the part of an access token that only its holder and the DataNode know.
func accessTokenSecret(key []byte, head string, chunk dfs.ChunkID) tag {
	if len(head) > 0 && Operation(head[0]) == Read { // one token reads a chunk both compressed and decompressed
		chunk = chunk.Stored()
	}
	return mac(key, nil, "ticket", head, chunk.String())
}

const macBytes = 16

// tag is a MAC as it is sent, in base64. It is an array to save allocations: a small read makes six tags, and most
// of them are only compared, or used as the key for another MAC.
type tag [(8*macBytes + 5) / 6]byte

func (t tag) String() string { return string(t[:]) }

// is compares in constant time.
func (t tag) is(text string) bool { return equal(t.String(), text) }

// sum is the HMAC-SHA256 (RFC 2104) of fields, each with its length before it, and of a
// body. It is spelt out because crypto/hmac takes six allocations for each key, and nearly
// every key here is used once; a test compares the two.
func sum(key, body []byte, fields ...string) (digest [sha256.Size]byte) {
	if len(key) > sha256.BlockSize {
		short := sha256.Sum256(key)
		key = short[:]
	}
	const inner, outer = 0x3636363636363636, 0x5c5c5c5c5c5c5c5c
	text := make([]byte, sha256.BlockSize, 512)
	copy(text, key)
	pad(text, inner)
	for _, field := range fields {
		text = append(binary.AppendUvarint(text, uint64(len(field))), field...)
	}
	digest = sha256.Sum256(append(text, body...))
	pad(text, inner^outer) // turns the inner key block into the outer one
	return sha256.Sum256(append(text[:sha256.BlockSize], digest[:]...))
}

// pad XORs the first block of text with a pattern.
func pad(text []byte, pattern uint64) {
	for at := 0; at < sha256.BlockSize; at += 8 {
		binary.LittleEndian.PutUint64(text[at:], binary.LittleEndian.Uint64(text[at:])^pattern)
	}
}

// mac is sum as it is sent.
func mac(key, body []byte, fields ...string) (t tag) {
	digest := sum(key, body, fields...)
	base64.RawURLEncoding.Encode(t[:], digest[:macBytes])
	return t
}

// equal compares in constant time.
func equal(a, b string) bool { return hmac.Equal([]byte(a), []byte(b)) }
