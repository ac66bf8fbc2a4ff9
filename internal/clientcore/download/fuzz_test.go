package download

import (
	"bytes"
	"net/http"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// FuzzFileAnswer plans a read of what a NameNode may say of a file: refused, or
// pieces that together are exactly the bytes that were asked for, each
// no longer than a chunk may be.
func FuzzFileAnswer(f *testing.F) {
	const target = `"locations":[{"id":"dn1","url":"http://dn1:9000"}]`
	f.Add([]byte(`{"path":"/a","type":"file","size":100010,"chunks":[{"id":"0000000000000001","size":100000,"crc32c":"e3069283",`+target+`},{"id":"0000000000000002","size":10,"crc32c":"00000000",`+target+`}]}`), int64(7), int64(99998))
	f.Add([]byte(`{"path":"/a","type":"file","size":0,"chunks":null}`), int64(0), int64(0))
	f.Add([]byte(`{"path":"/a","type":"directory","size":5}`), int64(0), int64(5))
	f.Add([]byte(`{"size":5,"chunks":[{"size":6},{"size":-1}]}`), int64(0), int64(5))
	f.Add([]byte(`{"size":5,"chunks":[{"size":6}]}`), int64(0), int64(5))
	f.Add([]byte(`{"size":67108865,"chunks":[{"size":67108865}]}`), int64(0), int64(5))
	f.Add([]byte(`{"size":-9223372036854775808,"chunks":[{"size":9223372036854775807},{"size":1}]}`), int64(0), int64(5))
	f.Fuzz(func(t *testing.T, data []byte, from, to int64) {
		var file protocol.File
		if protocol.DecodeJSON(bytes.NewReader(data), 1<<16, false, &file) != nil {
			return
		}
		if err := checkFile(file); err != nil {
			if code := dfs.CodeOf(err); code != dfs.Internal && code != dfs.IsDirectory {
				t.Fatalf("%s: %v", code, err)
			}
			return
		}
		var size int64
		for _, chunk := range file.Chunks {
			size += chunk.Size
		}
		if file.Size < 0 || file.Type == protocol.TypeDirectory || file.Size != size || size > int64(len(file.Chunks))*dfs.MaxChunkSize {
			t.Fatalf("%+v is to be read", file)
		}
		if file.Size == 0 {
			from, to = 0, 0
		} else { // ReadRange has seen to it that they lie in the file
			from = int64(uint64(from) % uint64(file.Size))
			to = from + int64(uint64(to)%uint64(file.Size-from+1))
		}
		checkPlan(t, file, from, to)
	})
}

func checkPlan(t *testing.T, file protocol.File, from, to int64) {
	t.Helper()
	starts := make([]int64, 0, len(file.Chunks))
	at := int64(0)
	for _, chunk := range file.Chunks {
		starts = append(starts, at)
		at += chunk.Size
	}
	next, number := from, 0
	for _, p := range (&Version{File: file, Ends: endsOf(&file)}).Ranges(from, to) {
		for number < len(starts)-1 && starts[number+1] <= next { // the chunk that holds the next byte
			number++
		}
		chunk := file.Chunks[number]
		if p.ID != chunk.ID || p.Size != chunk.Size || p.CRC32C != chunk.CRC32C || starts[number]+p.From != next || p.To <= p.From || p.To > chunk.Size {
			t.Fatalf("byte %d of %+v is in %+v", next, file, p)
		}
		next += p.To - p.From
		wide := p.Blocks()
		aligned := wide.From%dfs.BlockSize == 0 && (wide.To%dfs.BlockSize == 0 || wide.To == chunk.Size)
		if !aligned || wide.From < 0 || wide.From > p.From || wide.To < p.To || wide.To > chunk.Size || p.Length() > dfs.MaxChunkSize || p.Whole() != (p.From == 0 && p.To == chunk.Size) {
			t.Fatalf("%+v is to be fetched of %+v", p, chunk)
		}
		header := http.Header{}
		if p.Ask(header); p.Whole() != (header.Get("Range") == "") {
			t.Fatalf("%+v asks with %v", p, header)
		}
	}
	if next != to {
		t.Fatalf("bytes %d to %d of %+v end at %d", from, to, file, next)
	}
}
