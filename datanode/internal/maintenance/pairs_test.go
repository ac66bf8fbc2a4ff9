package maintenance

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// pairedCommand is about a stripe of 2+2 whose shards 1 to 4 have these holders.
func pairedCommand(kind string, data []byte, holders ...dfs.NodeID) protocol.Command {
	size := int64(len(data))
	command := protocol.Command{Kind: kind, Stripe: &protocol.Stripe{Data: 2}, Chunk: 1}
	for i, holder := range holders {
		info := protocol.ChunkInfo{ID: dfs.ChunkID(i + 1), Size: size, CRC32C: dfs.ChecksumOf(data)}
		if i >= 2 {
			info.Size = dfs.ParitySize([]int64{size, size})
		}
		target := protocol.Target{ID: holder, URL: "http://" + string(holder)}
		command.Stripe.Shards = append(command.Stripe.Shards, protocol.Shard{ChunkInfo: info, Holders: []protocol.Target{target}})
		if kind == protocol.CommandAudit {
			command.Retained = append(command.Retained, target)
		}
	}
	return command
}

// holdersOf confirm every shard, and say apart of each pair that they are asked about.
func holdersOf(command protocol.Command, apart bool) asks {
	return func(r *http.Request) (*http.Response, error) {
		var request protocol.StatChunksRequest
		if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
			return nil, err
		}
		info := command.Stripe.Shards[request.IDs[0]-1].ChunkInfo
		body, err := json.Marshal(protocol.StatChunksReply{Chunks: []protocol.ChunkInfo{info}, Apart: apart && request.Partner != 0})
		header := http.Header{http.CanonicalHeaderKey(protocol.HeaderNodeID): {r.URL.Hostname()}}
		return &http.Response{StatusCode: http.StatusOK, Header: header, Body: io.NopCloser(bytes.NewReader(body))}, err
	}
}

func TestNoReplicaGoesBeforeEachPairIsOnTwoDisks(t *testing.T) {
	data := bytes.Repeat([]byte("data"), 20<<10)
	for name, c := range map[string]struct {
		holders []dfs.NodeID
		apart   bool
		held    bool
	}{
		"the holder confirms":           {[]dfs.NodeID{"dn2", "dn2", "dn3", "dn4"}, true, false},
		"the holder does not say so":    {[]dfs.NodeID{"dn2", "dn2", "dn3", "dn4"}, false, true},
		"a pair of parity":              {[]dfs.NodeID{"dn2", "dn3", "dn4", "dn4"}, false, true},
		"no pair needs no confirmation": {[]dfs.NodeID{"dn2", "dn3", "dn4", "dn5"}, false, false},
		"its own pair is on one disk":   {[]dfs.NodeID{"dn2", "dn1", "dn1", "dn3"}, true, true},
	} {
		st, command := openAt(t, t.TempDir(), nil), pairedCommand(protocol.CommandTrimShards, data, c.holders...)
		command.Chunks = chunks(1)
		parity := make([]byte, command.Stripe.Shards[2].Size)
		command.Stripe.Shards[2].CRC32C = dfs.ChecksumOf(parity)
		storeData(t, st, 1, data)
		storeData(t, st, 2, data)
		storeData(t, st, 3, parity)
		if err := checkCommand(command, "dn1"); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		err := testCommands(st, holdersOf(command, c.apart)).coder.execute(t.Context(), command, func() error { return nil }, new(protocol.CommandResult))
		if _, held := st.Stat(1); held != c.held || (err != nil) != c.held {
			t.Errorf("%s: the replica is held: %t (%v)", name, held, err)
		}
	}
}

func TestAnAuditNeedsEachPairOnTwoDisks(t *testing.T) {
	command := pairedCommand(protocol.CommandAudit, make([]byte, 80<<10), "dn2", "dn3", "dn2", "dn3")
	st := openAt(t, t.TempDir(), nil)
	for _, apart := range []bool{true, false} {
		if err := testCommands(st, holdersOf(command, apart)).coder.separatePairs(t.Context(), command); (err == nil) != apart {
			t.Errorf("the holders say %t: %v", apart, err)
		}
	}
	command.Retained = command.Retained[:1]
	if err := testCommands(st, holdersOf(command, true)).coder.separatePairs(t.Context(), command); dfs.CodeOf(err) != dfs.Invalid {
		t.Errorf("a holder is not named: %v", err)
	}
}

func TestThreeShardsOnOneNodeAreRefused(t *testing.T) {
	for _, kind := range []string{protocol.CommandTrimShards, protocol.CommandAudit} {
		command := pairedCommand(kind, make([]byte, 80<<10), "dn2", "dn2", "dn2", "dn3")
		if err := checkCommand(command, "dn1"); dfs.CodeOf(err) != dfs.Invalid {
			t.Errorf("%s: %v", kind, err)
		}
	}
}
