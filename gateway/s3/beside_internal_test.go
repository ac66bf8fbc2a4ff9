package s3

import (
	"bytes"
	"crypto/md5"
	"hash"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/dfs-go/dfs-go/internal/s3meta"
)

func TestHashBesideGivesTheSameSum(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	buffer := make([]byte, 5*besideBlock)
	beside, plain := hashBeside(md5.New()), md5.New()
	for _, size := range []int{0, 1, besideBlock - 1, besideBlock, 0, 5 * besideBlock, 7, besideBlock + 1} {
		for range 3 {
			_, _ = random.Read(buffer[:size]) // never fails, and overwrites what was just written
			beside.Write(buffer[:size])
			plain.Write(buffer[:size])
		}
		if got, want := beside.Sum(nil), plain.Sum(nil); !bytes.Equal(got, want) {
			t.Fatalf("after writes of %d bytes: %x, want %x", size, got, want)
		}
	}
}

// BenchmarkLargeBody reads one body with the digests of a signed payload.
func BenchmarkLargeBody(b *testing.B) {
	data := make([]byte, 32<<20)
	for name, wrap := range map[string]func(hash.Hash) hash.Hash{
		"inline": func(h hash.Hash) hash.Hash { return h },
		"beside": func(h hash.Hash) hash.Hash { return hashBeside(h) },
	} {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(data)))
			for b.Loop() {
				body := newContent(bytes.NewReader(data), int64(len(data)), s3meta.Checksum{Algorithm: s3meta.Algorithm("SHA256")})
				body.md5 = wrap(body.md5)
				if _, err := io.Copy(io.Discard, body); err != nil {
					b.Fatal(err)
				}
				body.etag()
			}
		})
	}
}
