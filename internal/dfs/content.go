package dfs

import (
	"crypto/sha256"
	"encoding/hex"
)

// SHA256 identifies the content of a chunk. The zero value stands for none.
type SHA256 [sha256.Size]byte

// IsZero tells whether there is no digest.
func (d SHA256) IsZero() bool { return d == SHA256{} }

// String returns 64 hexadecimal digits.
func (d SHA256) String() string { return hex.EncodeToString(d[:]) }

// MarshalText writes the 64 hexadecimal digits.
func (d SHA256) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// UnmarshalText accepts exactly what String writes.
func (d *SHA256) UnmarshalText(text []byte) error {
	if len(text) == hex.EncodedLen(len(d)) {
		if _, err := hex.Decode(d[:], text); err == nil && d.String() == string(text) {
			return nil
		}
	}
	return Errorf(Invalid, "%.80q is not a SHA-256: 64 lower-case hexadecimal digits are needed", text)
}

// Content is what readers get of a chunk. The chunk is compressed exactly if its stored size is
// below Length.
type Content struct {
	Length   int32    `json:"length"`
	Checksum Checksum `json:"crc32c"`
	Digest   SHA256   `json:"sha256,omitzero"` // only of chunks that files may share
}

// decompressedBit is set in no ID that is allocated.
const decompressedBit ChunkID = 1 << 63

// Decompressed returns the ID under which DataNodes serve the content of a compressed chunk. It is
// the one in a file's chunk list, so readers need not know of compression.
func (id ChunkID) Decompressed() ChunkID { return id | decompressedBit }

// Stored undoes Decompressed. Any other ID stays as it is.
func (id ChunkID) Stored() ChunkID { return id &^ decompressedBit }

// IsDecompressed tells whether the ID is one that Decompressed returns.
func (id ChunkID) IsDecompressed() bool { return id&decompressedBit != 0 }
