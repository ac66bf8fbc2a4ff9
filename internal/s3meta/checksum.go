package s3meta

import (
	"strings"
)

// The values of x-amz-checksum-type.
const (
	Composite  = "COMPOSITE" // a checksum of the checksums of the parts
	FullObject = "FULL_OBJECT"
)

const checksumPrefix = "checksum-" // followed by the algorithm in lower case

// Checksum is what S3 keeps of an object or a part beside its ETag. The zero value is none.
type Checksum struct {
	Algorithm Algorithm
	Value     string // base64; a composite one ends in "-N" for N parts
}

// ChecksumOf returns the checksum that Metadata.SetChecksum has stored.
func ChecksumOf(attributes Attributes) Checksum {
	for name, value := range attributes.All() {
		if rest, ok := strings.CutPrefix(name, checksumPrefix); ok {
			if algorithm, ok := ParseAlgorithm(rest); ok {
				return Checksum{algorithm, value}
			}
		}
	}
	return Checksum{}
}

// SetChecksum stores the checksum. An object has at most one.
func (m Metadata) SetChecksum(s Checksum) { m[checksumPrefix+s.Algorithm.Lower()] = s.Value }

// Header returns the name of the HTTP header that carries the checksum.
func (s Checksum) Header() string { return "x-amz-checksum-" + s.Algorithm.Lower() }

// Type returns Composite, FullObject, or "" for no checksum.
func (s Checksum) Type() string {
	switch {
	case s.Value == "":
		return ""
	case strings.Contains(s.Value, "-"):
		return Composite
	}
	return FullObject
}
