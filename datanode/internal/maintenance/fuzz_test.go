package maintenance

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

var seededChunks = []dfs.ChunkID{1, 2, 3} // which hold "data"

// FuzzOrders feeds what a NameNode may order, and carries out what comes of it, while no
// other DataNode can be reached. What is put into a queue makes sense; and no chunk is
// lost but by a command to delete it, or to verify it as another one.
func FuzzOrders(f *testing.F) {
	sum := dfs.ChecksumOf([]byte("data")).String()
	head := `{"orders":[`
	trim := `{"kind":"trim","chunk":"0000000000000001","size":4,"crc32c":"` + sum + `"`
	for _, seed := range []string{
		head + `{"kind":"delete","chunks":["0000000000000001","0000000000000009"]},{"kind":"delete","chunks":[]}]}`,
		head + `{"kind":"verify","chunk":"0000000000000002"},{"kind":"verify","chunk":"0000000000000003","size":5,"crc32c":"00000000"}]}`,
		head + trim + `,"keepers":[{"id":"dn2","url":"http://dn2:9000"}],"keep":1}]}`,
		head + trim + `,"keepers":[{"id":"dn2"}],"keep":0},` + trim + `,"keepers":[{"id":"dn2"}],"keep":2}]}`,
		head + trim + `,"keepers":[{"id":"dn1","url":"http://dn1:9000"}],"keep":0},{"kind":"shred"}]}`,
		head + `{"kind":"copy","chunk":"0000000000000004","size":4,"crc32c":"` + sum + `","sources":[{"id":"dn2","url":"http://dn2:9000"},{"id":"dn3"}]}]}`,
	} {
		f.Add([]byte(seed))
	}
	st := openAt(f, f.TempDir(), nil)
	store(f, st, seededChunks...)
	f.Fuzz(func(t *testing.T, data []byte) {
		var reply protocol.HeartbeatReply
		if protocol.DecodeJSON(bytes.NewReader(data), 1<<16, false, &reply) != nil {
			return
		}
		o := testCommands(st, func(*http.Request) (*http.Response, error) { return nil, errors.New("offline") })
		identity := st.Identity()
		o.take(identity.Era(), reply.Commands)
		taken := append(append(waitingIn(o.copies), waitingIn(o.deletes)...), waitingIn(o.trims)...)
		for _, next := range taken {
			checkTaken(t, next)
		}
		for _, next := range taken[:min(len(taken), 8)] {
			o.carryOut(t.Context(), next)
		}
		checkSeeded(t, st, taken)
	})
}

func waitingIn(l *lane[task, command]) (list []command) {
	for len(l.queue) > 0 {
		list = append(list, l.work(<-l.queue))
	}
	return list
}

// checkTaken says again, in other words, what a command must be like.
func checkTaken(t *testing.T, o command) {
	t.Helper()
	distinct := func(targets []protocol.Target) bool {
		seen := map[dfs.NodeID]bool{"dn1": true}
		for _, target := range targets {
			_, err := dfs.ParseNodeID(string(target.ID))
			if err != nil || seen[target.ID] {
				return false
			}
			seen[target.ID] = true
		}
		return true
	}
	possible := o.Chunk != 0 && o.Size > 0 && o.Size <= dfs.MaxChunkSize
	good := false
	switch o.Kind {
	case protocol.CommandDelete:
		good = len(o.Chunks) > 0 && len(o.Chunks) <= protocol.MaxCommandChunks && !slices.Contains(o.Chunks, 0)
	case protocol.CommandVerify:
		good = possible || o.Chunk != 0 && o.Size == 0
	case protocol.CommandCopy:
		good = possible && len(o.Sources) > 0 && len(o.Sources) <= dfs.MaxReplication
	case protocol.CommandTrim:
		good = possible && o.Keep > 0 && o.Keep <= len(o.Retained) && len(o.Retained) <= dfs.MaxReplication && distinct(o.Retained)
	}
	if !good {
		t.Fatalf("%+v is to be obeyed", o.Command)
	}
}

// checkSeeded makes sure that a chunk which is gone was meant, and puts it back.
func checkSeeded(t *testing.T, st *chunkstore.Store, obeyed []command) {
	t.Helper()
	for _, id := range seededChunks {
		if _, held := st.Stat(id); held {
			continue
		}
		if !slices.ContainsFunc(obeyed, func(o command) bool {
			return o.Kind == protocol.CommandDelete && slices.Contains(o.Chunks, id) || o.Kind == protocol.CommandVerify && o.Chunk == id && o.Size > 0
		}) {
			t.Fatalf("chunk %s is gone after %+v", id, obeyed)
		}
		store(t, st, id)
	}
}

// FuzzPeerAnswer feeds what another DataNode may answer: to the question whether
// it keeps a chunk, and to the request for one. What it says is believed only if it is
// about the chunk that was meant, and a copy is kept only if it is the chunk.
func FuzzPeerAnswer(f *testing.F) {
	content := []byte("what the chunk consists of")
	want := chunkstore.Info{ID: 7, Size: int64(len(content)), CRC32C: dfs.ChecksumOf(content)}
	sum := want.CRC32C.String()
	info := fmt.Sprintf(`{"id":"%s","size":%d,"crc32c":"%s"`, want.ID, want.Size, sum)
	f.Add(false, 200, "dn2", "", int64(-1), []byte(`{"chunks":[`+info+`}]}`))
	f.Add(false, 200, "dn2", "", int64(-1), []byte(`{"chunks":[]}`))
	f.Add(false, 200, "dn3", "", int64(-1), []byte(`{"chunks":[`+info+`}]}`))
	f.Add(false, 412, "dn2", "", int64(-1), []byte(`{"error":{"code":"conflict","message":"x"}}`))
	f.Add(true, 200, "dn2", sum, want.Size, content)
	f.Add(true, 200, "dn2", sum, want.Size, bytes.ToUpper(content))
	f.Add(true, 206, "dn2", sum, want.Size, content)
	f.Add(true, 200, "dn2", sum, want.Size, content[:5])
	st := openAt(f, f.TempDir(), nil)
	f.Fuzz(func(t *testing.T, copies bool, status int, node, checksum string, length int64, body []byte) {
		o := testCommands(st, func(r *http.Request) (*http.Response, error) {
			if r.Body != nil {
				r.Body.Close() // by contract
			}
			header := http.Header{}
			header.Set(protocol.HeaderNodeID, node)
			header.Set(protocol.HeaderChecksum, checksum)
			return &http.Response{StatusCode: status, Status: "status", Header: header, ContentLength: length, Body: io.NopCloser(bytes.NewReader(body)), Request: r}, nil
		})
		other := protocol.Target{ID: "dn2", URL: "http://dn2:9000"}
		command := protocol.Command{Chunk: want.ID, Size: want.Size, CRC32C: want.CRC32C, Sources: []protocol.Target{other}, Retained: []protocol.Target{other}, Keep: 1}
		if copies {
			checkCopy(t, st, o, command, content)
			return
		}
		var said protocol.StatChunksReply
		right := json.Unmarshal(body, &said) == nil && len(said.Chunks) == 1 && said.Chunks[0] == protocol.ChunkInfo(want)
		confirmed := false
		o.trimmer.confirm(t.Context(), []*trim{{Command: command}}, func(trims []*trim) { confirmed = len(trims) > 0 })
		if confirmed && (status != http.StatusOK || node != "dn2" || !right) {
			t.Fatalf("%d from %q, %s, is taken for a promise", status, node, body)
		}
	})
}

func checkCopy(t *testing.T, st *chunkstore.Store, o *commands, command protocol.Command, content []byte) {
	t.Helper()
	err := o.fetcher.copyAll(t.Context(), []protocol.Command{command})[0]
	chunk, openErr := st.OpenChunk(command.Chunk)
	if err != nil {
		if dfs.CodeOf(openErr) != dfs.NotFound {
			t.Fatalf("%v, and yet there is a chunk: %v", err, openErr)
		}
		return
	}
	if openErr != nil {
		t.Fatal(openErr)
	}
	defer chunk.Close() // only read from
	got, err := io.ReadAll(io.NewSectionReader(chunk, 0, chunk.Size))
	if err != nil || !bytes.Equal(got, content) {
		t.Fatalf("%q was kept, %v", got, err)
	}
	if err := st.Remove(command.Chunk); err != nil {
		t.Fatal(err)
	}
}
