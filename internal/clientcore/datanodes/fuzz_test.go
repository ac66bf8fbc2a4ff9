package datanodes

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// transportFunc answers requests without a network.
type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// answering makes every DataNode give one answer.
func answering(status int, header http.Header, length int64, body []byte) *Caller {
	network := transportFunc(func(r *http.Request) (*http.Response, error) {
		if r.Body != nil {
			_, _ = io.Copy(io.Discard, r.Body) // in memory
			r.Body.Close()                     // by contract
		}
		return &http.Response{StatusCode: status, Status: "status", Header: header, ContentLength: length, Body: io.NopCloser(bytes.NewReader(body)), Request: r}, nil
	})
	return &Caller{stall: time.Minute, peers: peer.New(peer.Config{Wrap: func(http.RoundTripper) http.RoundTripper { return network }})}
}

// FuzzChunkAnswer reads a piece of a chunk from a DataNode that may answer
// anything: what is accepted is what the namespace says the chunk consists of.
func FuzzChunkAnswer(f *testing.F) {
	content := bytes.Repeat([]byte("The content of a chunk, of two blocks and a bit. "), 3000)
	chunk := protocol.LocatedChunk{ID: 1, Size: int64(len(content)), CRC32C: dfs.ChecksumOf(content)}
	var blocks []dfs.Checksum
	for block := range slices.Chunk(content, dfs.BlockSize) {
		blocks = append(blocks, dfs.ChecksumOf(block))
	}
	sums := protocol.FormatBlocks(blocks)
	outerOf := func(p byterange.Range) string {
		return byterange.Outer{Before: dfs.ChecksumOf(content[:p.From]), After: dfs.ChecksumOf(content[p.To:])}.String()
	}
	ranges := []byterange.Range{
		byterange.New(chunk, 0, chunk.Size), byterange.New(chunk, 3, 4), byterange.New(chunk, dfs.BlockSize-1, dfs.BlockSize+1), byterange.New(chunk, chunk.Size-1, chunk.Size),
	}
	for i, p := range ranges {
		exact, wide := fmt.Sprintf("bytes %d-%d/%d", p.From, p.To-1, p.Size), p.Blocks()
		f.Add(byte(i), 206, exact, outerOf(p), p.Length(), byte(0), p.From, p.To, 0, byte(0))
		f.Add(byte(i), 206, exact, outerOf(p), p.Length(), byte(0), p.From, p.To, 0, byte(1))
		place := fmt.Sprintf("bytes %d-%d/%d", wide.From, wide.To-1, p.Size)
		f.Add(byte(i), 206, place, sums, wide.Length(), byte(0), wide.From, wide.To, 0, byte(0))
		f.Add(byte(i), 200, "", sums, int64(-1), byte(1), int64(0), chunk.Size, 70000, byte(1))
		f.Add(byte(i), 206, place, sums, int64(-1), byte(2), wide.From, wide.To, 0, byte(0))
	}
	forged := slices.Clone(blocks) // right for what is sent, and not for the chunk
	forged[0] = dfs.ChecksumOf(append([]byte{content[0] ^ 1}, content[1:dfs.BlockSize]...))
	f.Add(byte(1), 206, "bytes 0-65535/147000", protocol.FormatBlocks(forged), int64(-1), byte(0), int64(0), int64(dfs.BlockSize), 0, byte(1))
	f.Add(byte(1), 206, "bytes 0-65535/147000", "AAAA", int64(0), byte(0), int64(0), int64(9), 0, byte(0))
	f.Add(byte(0), 404, "", "", int64(-1), byte(3), int64(0), int64(0), 0, byte(0))
	f.Fuzz(func(t *testing.T, which byte, status int, place, sums string, length int64, tail byte, from, to int64, spoilt int, by byte) {
		p := ranges[int(which)%len(ranges)]
		from = max(0, min(from, chunk.Size))
		body := bytes.Clone(content[from:max(from, min(to, chunk.Size))])
		if spoilt >= 0 && spoilt < len(body) {
			body[spoilt] ^= by
		}
		body = append(body, strings.Repeat("x", int(tail%3))...)
		header := http.Header{}
		header.Set("Content-Range", place)
		sent, rightSums := p.Blocks(), protocol.FormatBlocks(blocks)
		if strings.Contains(sums, ",") {
			header.Set(protocol.HeaderOuterChecksums, sums)
			sent, rightSums = p, outerOf(p)
		} else {
			header.Set(protocol.HeaderBlocks, sums)
		}
		buffer := make([]byte, p.Length())
		err := answering(status, header, length, body).Get(t.Context(), protocol.Target{ID: "dn1", URL: "http://dn1:9000"}, p, buffer)
		if err == nil && !bytes.Equal(buffer, content[p.From:p.To]) {
			t.Fatalf("other bytes than %d to %d were accepted", p.From, p.To)
		}
		var mismatch *MismatchError
		if errors.As(err, &mismatch) && dfs.CodeOf(err) != dfs.Corrupt {
			t.Fatalf("%s: %v", dfs.CodeOf(err), err)
		}
		right := bytes.Equal(body, content[sent.From:sent.To]) && (length < 0 || length == sent.Length())
		if right && (p.Whole() && status == 200 && place == "" || !p.Whole() && status == 206 && place == fmt.Sprintf("bytes %d-%d/%d", sent.From, sent.To-1, p.Size) && sums == rightSums) && err != nil {
			t.Fatalf("a good answer was refused: %v", err)
		}
	})
}

// FuzzPutAnswer: what a DataNode says of a chunk that was sent to it is believed
// only of that chunk and of nodes that it was sent to. A pause that it asks for
// is bounded.
func FuzzPutAnswer(f *testing.F) {
	data := []byte("data")
	sum := dfs.ChecksumOf(data)
	info := fmt.Sprintf(`{"id":"0000000000000001","size":4,"crc32c":"%s"`, sum)
	f.Add(201, "", []byte(info+`,"nodes":["dn1","dn2"]}`))
	f.Add(201, "", []byte(info+`,"nodes":["dn2"]}`))
	f.Add(200, "", []byte(info+`,"nodes":["dn1"],"failed":[{"id":"dn2","error":{"code":"timeout","message":"x"}},{"id":"dn1"}]}`))
	f.Add(201, "", []byte(info+`,"nodes":["dn1","dn9"]}`))
	f.Add(429, "65535", []byte(`{"error":{"code":"over_limit","message":"x"}}`))
	f.Add(429, "-1", []byte(`x`))
	f.Add(503, "Wed, 21 Oct 2026 07:28:00 GMT", []byte(`{"error":{"code":"unavailable","message":"x"}}`))
	f.Fuzz(func(t *testing.T, status int, retryAfter string, body []byte) {
		targets := []protocol.Target{{ID: "dn1", URL: "http://dn1:9000"}, {ID: "dn2", URL: "http://dn2:9000"}}
		header := http.Header{}
		header.Set("Retry-After", retryAfter)
		reply, err := answering(status, header, -1, body).put(t.Context(), Chunk{ID: 1, Data: data, Sum: sum}, targets, putOptions{})
		var busy *BusyError
		if errors.As(err, &busy) && (busy.After < 0 || busy.After > maxRetryAfter || dfs.CodeOf(err) != dfs.OverLimit) {
			t.Fatalf("%v: a pause of %s", err, busy.After)
		}
		if err != nil {
			if dfs.CodeOf(err) == "" {
				t.Fatalf("%v has no code", err)
			}
			return
		}
		if status/100 != 2 || reply.ID != 1 || reply.Size != 4 || reply.CRC32C != sum || !slices.Contains(reply.Nodes, "dn1") {
			t.Fatalf("%d with %+v is taken for success", status, reply)
		}
		for _, node := range reply.Nodes {
			if node != "dn1" && node != "dn2" {
				t.Fatalf("%s is said to hold what it was not sent", node)
			}
		}
	})
}
