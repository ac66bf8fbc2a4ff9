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

// shardTrim has dn1, which keeps the first shard of a stripe of 2+1, give up its replica of the second.
func shardTrim(data []byte) protocol.Command {
	size, stripe := int64(len(data)), &protocol.Stripe{Data: 2}
	for i, holder := range []dfs.NodeID{"dn1", "dn2", "dn3"} {
		stripe.Shards = append(stripe.Shards, protocol.Shard{
			ID: dfs.ChunkID(i + 1), Size: size, CRC32C: dfs.ChecksumOf(data),
			Holders: []protocol.Target{{ID: holder, URL: "http://" + string(holder)}},
		})
	}
	stripe.Shards[2].Size = dfs.ParitySize([]int64{size, size})
	return protocol.Command{Kind: protocol.CommandTrimShards, Stripe: stripe, Chunk: 2, Chunks: chunks(2)}
}

func TestShardsGoOnlyWhenAllOthersAreConfirmed(t *testing.T) {
	data := bytes.Repeat([]byte("data"), 20<<10)
	for name, c := range map[string]struct {
		stored []dfs.ChunkID
		parity func(*protocol.ChunkInfo) // changes what dn3 confirms
		void   error
		held   bool
	}{
		"all confirm":           {stored: chunks(1, 2)},
		"the parity is missing": {stored: chunks(1, 2), parity: func(i *protocol.ChunkInfo) { i.ID++ }, held: true},
		"the parity differs":    {stored: chunks(1, 2), parity: func(i *protocol.ChunkInfo) { i.CRC32C++ }, held: true},
		"its own shard is gone": {stored: chunks(2), held: true},
		"the order is void":     {stored: chunks(1, 2), void: &voidError{commandExpired, "over"}, held: true},
	} {
		st, command := openAt(t, t.TempDir(), nil), shardTrim(data)
		for _, id := range c.stored {
			storeData(t, st, id, data)
		}
		o := testCommands(st, func(r *http.Request) (*http.Response, error) {
			info := command.Stripe.Shards[1].ChunkInfo
			if r.URL.Hostname() == "dn3" {
				if info = command.Stripe.Shards[2].ChunkInfo; c.parity != nil {
					c.parity(&info)
				}
			}
			body, err := json.Marshal(protocol.StatChunksReply{Chunks: []protocol.ChunkInfo{info}})
			header := http.Header{http.CanonicalHeaderKey(protocol.HeaderNodeID): {r.URL.Hostname()}}
			return &http.Response{StatusCode: http.StatusOK, Header: header, Body: io.NopCloser(bytes.NewReader(body))}, err
		})
		err := o.coder.execute(t.Context(), command, func() error { return c.void }, new(protocol.CommandResult))
		if _, held := st.Stat(2); held != c.held || (err != nil) != c.held {
			t.Errorf("%s: the replica is held: %t (%v)", name, held, err)
		}
	}
}

func TestUnsafeTrimsOfShardsAreRefused(t *testing.T) {
	data := make([]byte, 80<<10)
	if err := checkCommand(shardTrim(data), "dn1"); err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func(*protocol.Command){
		"two shards on one node": func(o *protocol.Command) { o.Stripe.Shards[2].Holders = o.Stripe.Shards[1].Holders },
		"a shard without holder": func(o *protocol.Command) { o.Stripe.Shards[2].Holders = nil },
		"the replica to remain":  func(o *protocol.Command) { o.Chunks = chunks(1) },
		"a chunk of no stripe":   func(o *protocol.Command) { o.Chunks = chunks(9) },
		"no parity":              func(o *protocol.Command) { o.Stripe.Shards = o.Stripe.Shards[:2] },
		"no stripe":              func(o *protocol.Command) { o.Stripe = nil },
	} {
		command := shardTrim(data)
		change(&command)
		if err := checkCommand(command, "dn1"); dfs.CodeOf(err) != dfs.Invalid {
			t.Errorf("%s: %v", name, err)
		}
	}
}
