package inproc_test

import (
	"bytes"
	"net/http"
	"os"
	"testing"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// putSigned sends a chunk with the signature that the leader has made, and returns the status.
func putSigned(t *testing.T, to protocol.MendTarget, id dfs.ChunkID, data []byte, sum dfs.Checksum) int {
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPut, to.URL+protocol.PutChunk.Path(id.String()), bytes.NewReader(data))
	must(t, err)
	request.Header.Set(protocol.HeaderChecksum, sum.String())
	request.Header.Set(protocol.HeaderGrant, to.Grant)
	response, err := (&http.Client{Transport: port.Transport(t)}).Do(request)
	must(t, err)
	defer response.Body.Close()
	return response.StatusCode
}

func TestALostChunkTakesOnlyItsOwnBytes(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		k := runCoded(t, 2, "2")
		data, other := inproc.Content(codedFile, 1), inproc.Content(codedFile, 2)
		k.storeWhole("/c/f", data)
		for _, replica := range k.filesByChunk() {
			must(t, os.Remove(replica))
		}
		k.scrub("/c/f")
		waitFsck(t, k.c, "the chunk is missing", func(r admin.Report) bool { return r.Missing == 1 })
		s := clientcore.Of(k.c)
		var lost protocol.LostReply
		must(t, s.Call(t.Context(), protocol.ListLost, leader.Request{Out: &lost}))
		if len(lost.Chunks) != 1 || len(lost.Chunks[0].Uses) != 1 || lost.Chunks[0].Uses[0].Path != "/c/f" {
			t.Fatalf("%+v", lost)
		}
		chunk := lost.Chunks[0].ChunkInfo
		for _, wrong := range [][]byte{other, data[1:]} {
			if err := s.MendChunk(t.Context(), protocol.ChunkInfo{ID: chunk.ID, Size: int64(len(wrong)), CRC32C: dfs.ChecksumOf(wrong)}, wrong); dfs.CodeOf(err) != dfs.Invalid {
				t.Errorf("the leader says %v to other bytes", err)
			}
		}
		if err := s.MendChunk(t.Context(), protocol.ChunkInfo{ID: chunk.ID + 1000, Size: chunk.Size, CRC32C: chunk.CRC32C}, data); dfs.CodeOf(err) != dfs.NotFound {
			t.Errorf("the leader says %v to an unknown chunk", err)
		}

		var reply protocol.MendReply
		must(t, s.Call(t.Context(), protocol.MendChunk, leader.Request{Body: chunk, Out: &reply}))
		for _, sum := range []dfs.Checksum{chunk.CRC32C, dfs.ChecksumOf(other)} {
			if status := putSigned(t, reply.Targets[0], chunk.ID, other, sum); status/100 != 4 {
				t.Errorf("the DataNode responds %d to other bytes with the checksum %s", status, sum)
			}
		}
		if status := putSigned(t, reply.Targets[0], chunk.ID, data, chunk.CRC32C); status != http.StatusCreated {
			t.Fatalf("the DataNode responds %d to the right bytes", status)
		}
		k.waitRepaired("/c/f")
	})
}
