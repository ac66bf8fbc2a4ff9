package upload

import (
	"math/rand/v2"
	"slices"
	"testing"
)

const limit = 64 << 10

func noise(size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // never fails
	return data
}

// cut shows the search step bytes more at a time.
func cut(data []byte, step int) (chunks []string) {
	for len(data) > 0 {
		search, most, end := newBoundarySearch(limit), min(limit, len(data)), 0
		for seen := 0; end == 0 && seen < most; {
			seen = min(seen+step, most)
			end = search.End(data[:seen])
		}
		if end == 0 {
			end = most
		}
		chunks, data = append(chunks, string(data[:end])), data[end:]
	}
	return chunks
}

func TestGoldenBoundaries(t *testing.T) {
	for _, step := range []int{1, 1000, limit} {
		var lengths []int
		for _, chunk := range cut(noise(128<<10), step) {
			lengths = append(lengths, len(chunk))
		}
		if want := []int{65536, 4146, 19771, 27471, 14148}; !slices.Equal(lengths, want) {
			t.Errorf("in steps of %d: %#v, not %v", step, lengths, want)
		}
	}
}

func TestAnInsertionChangesOnlyItsSurroundings(t *testing.T) {
	data := noise(8 << 20)
	before := cut(data, limit)
	if mean := len(data) / len(before); mean < limit/4 || mean > limit*3/8 {
		t.Errorf("chunks have %d bytes on average", mean)
	}
	fresh := slices.DeleteFunc(cut(slices.Insert(data, 1<<20, 1, 2, 3), limit), func(chunk string) bool { return slices.Contains(before, chunk) })
	if len(fresh) < 1 || len(fresh) > 3 {
		t.Errorf("%d of %d chunks are new", len(fresh), len(before))
	}
}

func TestZerosGiveWholeChunks(t *testing.T) {
	if chunks := cut(make([]byte, 4*limit), limit); len(chunks) != 4 {
		t.Errorf("%d chunks", len(chunks))
	}
}
