package segment

import (
	"errors"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// An entry is found from wherever the search begins, if it is not before that.
func TestFindEntryFromAnywhere(t *testing.T) {
	var records []Record
	at := uint32(headSize)
	for id := range dfs.ChunkID(400) {
		r := Record{ID: id + 1, At: at, Size: 10}
		records = append(records, r)
		at = uint32(r.end())
	}
	index := testSegment.encodeIndex(records, int64(at))
	count := int64(len(records))
	for from := int64(0); from <= count; from += 7 {
		reads := 0
		read := withPageCache(count, func(b []byte, offset int64) error {
			if offset+int64(len(b)) > int64(len(index)) {
				t.Fatalf("%d bytes at %d of %d are read", len(b), offset, len(index))
			}
			reads++
			copy(b, index[offset:])
			return nil
		})
		for i, r := range records {
			got, offset, err := testSegment.findEntry(r.At, from, count, read)
			if int64(i) < from {
				if err == nil {
					t.Fatalf("record %d was found from %d", i, from)
				}
			} else if err != nil || got != r || offset != indexHead+int64(i)*indexEntry {
				t.Fatalf("record %d from %d: %+v at %d, %v", i, from, got, offset, err)
			}
		}
		if from < count {
			reads = 0
			if _, _, err := testSegment.findEntry(records[from].At, from, count, read); err != nil || reads > 12 {
				t.Errorf("%d reads, %v", reads, err)
			}
		}
	}
	broken := withPageCache(count, func([]byte, int64) error { return syscall.EIO })
	if _, _, err := testSegment.findEntry(records[5].At, 0, count, broken); !errors.Is(err, syscall.EIO) {
		t.Errorf("%v", err)
	}
}
