package leader

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// BenchmarkLongAnswer decodes the description of the longest file there can be.
func BenchmarkLongAnswer(b *testing.B) {
	file := fileOf(dfs.MaxChunksPerFile)
	for i := range file.Chunks {
		file.Chunks[i].Locations = append(file.Chunks[i].Locations, file.Chunks[i].Locations[0], file.Chunks[i].Locations[0])
	}
	text, err := json.Marshal(file)
	if err != nil {
		b.Fatal(err)
	}
	b.SetBytes(int64(len(text)))
	b.ReportAllocs()
	for b.Loop() {
		var got protocol.File
		if err := decodeResponse(bytes.NewReader(text), -1, protocol.GetFile.ResponseLimit, &got); err != nil || len(got.Chunks) != len(file.Chunks) {
			b.Fatal(len(got.Chunks), err)
		}
	}
}
