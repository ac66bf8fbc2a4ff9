package compressed

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func noise(size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(data) // never fails
	return data
}

func text(size int) []byte { return bytes.Repeat([]byte("some text. "), size/11+1)[:size] }

func decompress(chunk []byte) ([]byte, *Reader, error) {
	r, err := NewReader(bytes.NewReader(chunk), int64(len(chunk)))
	if err != nil {
		return nil, nil, err
	}
	var content []byte
	for i := range r.Blocks {
		block, err := r.Block(i)
		if err != nil {
			return nil, nil, err
		}
		content = append(content, block...)
	}
	return content, r, nil
}

func TestRoundTrip(t *testing.T) {
	for name, c := range map[string]struct {
		content []byte
		pays    bool
	}{
		"empty":                {nil, false},
		"tiny":                 {text(20), false},
		"short":                {text(200), true},
		"one block":            {text(dfs.BlockSize), true},
		"a byte more":          {text(dfs.BlockSize + 1), true},
		"hex without repeats":  {hex.AppendEncode(nil, noise(2500)), true},
		"random":               {noise(1 << 20), false},
		"text after noise":     {slices.Concat(noise(5*dfs.BlockSize), text(1<<20)), true},
		"saves only a little":  {slices.Concat(text(dfs.BlockSize), noise(1<<20)), false},
		"noise between things": {slices.Concat(text(100_000), noise(70_000), text(100_000)), true},
	} {
		chunk := Compress(c.content)
		if (chunk != nil) != c.pays {
			t.Errorf("%s: %d bytes became %d", name, len(c.content), len(chunk))
		}
		if chunk == nil {
			continue
		}
		content, r, err := decompress(chunk)
		if err != nil || !bytes.Equal(content, c.content) || r.Checksum != dfs.ChecksumOf(c.content) {
			t.Fatalf("%s: %d bytes come back of %d: %v", name, len(content), len(c.content), err)
		}
		clear(content)
		if err := r.Fill(content); err != nil || !bytes.Equal(content, c.content) {
			t.Errorf("%s: Fill gives other bytes: %v", name, err)
		}
	}
}

// Chunks that are stored must stay readable.
func TestGoldenChunk(t *testing.T) {
	chunk, err := hex.DecodeString("28b52ffd6000ffa5000058736f6d6520746578742e2001540b0333f27f072e20731e0000008e0c10d80300000047d483750300010044465a31")
	if err != nil {
		t.Fatal(err)
	}
	if content, _, err := decompress(chunk); err != nil || !bytes.Equal(content, text(dfs.BlockSize+3)) {
		t.Fatalf("%d bytes, %v; today's chunk is %x", len(content), err, Compress(text(dfs.BlockSize+3)))
	}
}

// A lost chunk is rebuilt from its content, by compressing that again. If a new version of the library
// gives other bytes, the snapshots and versions that earlier releases have compressed cannot be mended.
func TestCompressionGivesTheBytesOfEarlierReleases(t *testing.T) {
	var content []byte
	for i := range 30_000 {
		content = fmt.Appendf(content, "line %d: %x\n", i, i*i*i)
	}
	if chunk := Compress(content); len(chunk) != 229250 || dfs.ChecksumOf(chunk).String() != "1d17b7ea" {
		t.Errorf("the chunk has %d bytes with the checksum %s", len(chunk), dfs.ChecksumOf(chunk))
	}
}

func TestNoDamageGivesWrongBytes(t *testing.T) {
	want := text(dfs.BlockSize + 500)
	chunk := Compress(want)
	for bit := range 8 * len(chunk) {
		damaged := slices.Clone(chunk)
		damaged[bit/8] ^= 1 << (bit % 8)
		if got, _, err := decompress(damaged); err == nil && !bytes.Equal(got, want) || err != nil && dfs.CodeOf(err) != dfs.Corrupt {
			t.Fatalf("bit %d: %d bytes, %v", bit, len(got), err)
		}
	}
}

func TestAFrameYieldsOneBlockAtMost(t *testing.T) {
	encoder, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	bomb := encoder.EncodeAll(make([]byte, 16<<20), nil)
	chunk := slices.Clone(bomb)
	for _, number := range []uint32{uint32(len(bomb)), 0, dfs.BlockSize} {
		chunk = binary.LittleEndian.AppendUint32(chunk, number)
	}
	if _, _, err := decompress(append(chunk, magic...)); dfs.CodeOf(err) != dfs.Corrupt || !strings.Contains(err.Error(), "exceed") {
		t.Fatal(err)
	}
}

// FuzzChunk reads anything as a chunk, which gives what its table promises or is called corrupt,
// and compresses anything, which comes back.
func FuzzChunk(f *testing.F) {
	f.Add(Compress(text(200)))
	f.Add(Compress(text(dfs.BlockSize + 3)))
	f.Add(text(300))
	f.Fuzz(func(t *testing.T, input []byte) {
		content, r, err := decompress(input)
		if err != nil && dfs.CodeOf(err) != dfs.Corrupt || err == nil && (int64(len(content)) != r.Length || dfs.ChecksumOf(content) != r.Checksum) {
			t.Fatalf("%d bytes, %v", len(content), err)
		}
		if chunk := Compress(input); chunk != nil {
			if content, _, err := decompress(chunk); err != nil || !bytes.Equal(content, input) {
				t.Fatalf("%d bytes come back of %d: %v", len(content), len(input), err)
			}
		}
	})
}
