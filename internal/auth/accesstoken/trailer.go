package accesstoken

import (
	"encoding/binary"
	"net/http"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// TrailingChecksum, as the value of protocol.HeaderChecksum, says that a Trailer follows the chunk in the body.
const TrailingChecksum = "trailer"

const checksumBytes = 4

// TrailerSize is the length of a Trailer.
const TrailerSize = checksumBytes + dfs.MaxReplication*len(tag{})

// Trailer is the checksum of a chunk that was sent before all of it was known, with a MAC for each
// DataNode of the pipeline. Each DataNode forwards the whole trailer, since the signed length of the body must not
// change.
type Trailer [TrailerSize]byte

// NewTrailer signs a checksum for a pipeline.
func NewTrailer(sum dfs.Checksum, pipeline []protocol.Target) (t Trailer) {
	binary.BigEndian.PutUint32(t[:], uint32(sum))
	rest := t[checksumBytes:]
	for _, target := range pipeline {
		if target.Ticket != "" {
			_, secret := splitToken(target.Ticket)
			signed := trailerMAC([]byte(secret), sum)
			rest = rest[copy(rest, signed[:]):]
		}
	}
	return t
}

func trailerMAC(secret []byte, sum dfs.Checksum) tag {
	return mac(secret, nil, "trailer", sum.String())
}

// Checksum returns what the trailer says.
func (t *Trailer) Checksum() dfs.Checksum { return dfs.Checksum(binary.BigEndian.Uint32(t[:])) }

// CheckTrailer makes sure that the trailer of a signed request is from a holder of its access token.
// Errors: ErrInvalid.
func (s Signature) CheckTrailer(t *Trailer) error {
	if s.IsZero() {
		return nil
	}
	want := trailerMAC(s.secret, t.Checksum())
	for sent := range slices.Chunk(t[checksumBytes:], len(want)) { // any of the MACs may be the one for this DataNode
		if want.is(string(sent)) {
			return nil
		}
	}
	return ErrInvalid
}

// HasTrailer tells whether the body of a PUT ends with a Trailer.
func HasTrailer(r *http.Request) bool {
	return r.Header.Get(protocol.HeaderChecksum) == TrailingChecksum
}

// ChunkLength returns how many bytes of the body of a PUT are the chunk.
func ChunkLength(r *http.Request) int64 {
	if HasTrailer(r) {
		return max(0, r.ContentLength-int64(TrailerSize))
	}
	return r.ContentLength
}
