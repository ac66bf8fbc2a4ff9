package accesstoken

import (
	"net/http"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func TestTrailerIsSignedForEachNode(t *testing.T) {
	const chunk, size = dfs.ChunkID(7), 1 << 20
	var pipeline []protocol.Target
	var rings []Ring
	for node := range dfs.MaxReplication {
		key := []byte{byte(node), 1}
		head := string(Scope{Operation: Write, MaxSize: size}.appendHead(nil, 1))
		pipeline = append(pipeline, protocol.Target{Ticket: protocol.AccessToken(head + "." + accessTokenSecret(key, head, chunk).String())})
		rings = append(rings, Ring{Keys: [][]byte{key}, Epoch: 1})
	}
	admit := func(node int, length int64) (Signature, error) {
		r, err := http.NewRequest(http.MethodPut, "http://dn/chunks/"+chunk.String(), strings.NewReader("x"))
		if err != nil {
			t.Fatal(err)
		}
		r.ContentLength = length + int64(TrailerSize)
		r.Header.Set(protocol.HeaderChecksum, TrailingChecksum)
		Sign(r, pipeline[node].Ticket, nil)
		return rings[node].Check(r, Write, chunk)
	}
	if _, err := admit(0, size+1); err == nil {
		t.Error("a chunk may be longer than its token allows")
	}
	good, ofFirst := NewTrailer(0x1234, pipeline), NewTrailer(0x1234, pipeline[:1])
	changed := good
	changed[3]++
	for node := range pipeline {
		signature, err := admit(node, size)
		if err != nil || signature.CheckTrailer(&good) != nil || good.Checksum() != 0x1234 {
			t.Fatalf("node %d refuses the request (%v) or its trailer", node, err)
		}
		if signature.CheckTrailer(&changed) == nil || node > 0 && signature.CheckTrailer(&ofFirst) == nil {
			t.Errorf("node %d takes a checksum that was not signed for it", node)
		}
	}
}
