package striping

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func TestPagesOfLostChunksAddUp(t *testing.T) {
	w := plainWorld(t, 3)
	w.setPolicy("/d", "redundancy=1")
	for i := range 20 {
		w.write(fmt.Sprint("/d/f", i), 2*chunkSize)
	}
	w.report()
	w.stop(w.disks[0])
	all := Lost(w.state(), 0, 1<<20)
	if len(all.Chunks) != len(w.disks[0].chunks) || len(all.Chunks) < 5 || all.Cursor != "" {
		t.Fatalf("the DataNode had %d chunks: %+v", len(w.disks[0].chunks), all)
	}
	for _, bytes := range []int{1, 3 * useBytes, 7 * useBytes} {
		var joined []protocol.LostChunk
		for after, pages := dfs.ChunkID(0), 1; ; pages++ {
			page := Lost(w.state(), after, bytes)
			if len(page.Chunks) > max(1, bytes/(2*useBytes)) {
				t.Errorf("a page of %d bytes has %d chunks", bytes, len(page.Chunks))
			}
			joined = append(joined, page.Chunks...)
			if page.Cursor == "" || pages > len(all.Chunks) {
				break
			}
			after, _ = dfs.ParseChunkID(page.Cursor) // a bad one repeats the first page
		}
		if !reflect.DeepEqual(joined, all.Chunks) {
			t.Errorf("pages of %d bytes have %+v", bytes, joined)
		}
	}
}
