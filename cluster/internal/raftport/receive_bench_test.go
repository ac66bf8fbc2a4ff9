package raftport

import (
	"testing"

	"github.com/hashicorp/raft"
)

// BenchmarkAppendEntries sends entries through a pipeline and waits for each
// answer, without a log on either side: what the Raft port itself costs.
func BenchmarkAppendEntries(b *testing.B) {
	for name, count := range map[string]int{"heartbeat": 0, "one": 1, "many": 64} {
		b.Run(name, func(b *testing.B) {
			follower, s := newTestTransport(b, "nn2")
			leader, _ := newTestTransport(b, "nn1")
			respondAll(b, follower, func(any) any { return &raft.AppendEntriesResponse{Term: 3, LastLog: 9, Success: true} })
			args := &raft.AppendEntriesRequest{Term: 3, ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("nn1"), Addr: []byte("127.0.0.1:7000")}
			for i := range count {
				args.Entries = append(args.Entries, &raft.Log{Index: uint64(i + 1), Term: 3, Data: make([]byte, 300)})
			}
			pipeline, err := leader.AppendEntriesPipeline("nn2", raft.ServerAddress(s.Addr().String()))
			if err != nil {
				b.Fatal(err)
			}
			defer pipeline.Close()
			b.ReportAllocs()
			for b.Loop() {
				if _, err := pipeline.AppendEntries(args, new(raft.AppendEntriesResponse)); err != nil {
					b.Fatal(err)
				}
				if response := <-pipeline.Consumer(); response.Error() != nil {
					b.Fatal(response.Error())
				}
			}
		})
	}
}
