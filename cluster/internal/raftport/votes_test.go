package raftport

import (
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestAVoteIsNotLostToClosedConnections(t *testing.T) {
	ends := map[string]func(t *testing.T, candidate, voter *Port){
		"the voter has closed them":     func(_ *testing.T, _, voter *Port) { voter.connections.hangUp("nn1", 0) },
		"the candidate has closed them": func(_ *testing.T, candidate, _ *Port) { candidate.connections.hangUp("nn2", 0) },
		"a reboot has reset them":       func(t *testing.T, _, _ *Port) { memnet.For(t).Reset("host") },
	}
	requests := map[string]func(candidate, voter *Transport) error{
		"vote": func(candidate, voter *Transport) error {
			request := &raft.RequestVoteRequest{RPCHeader: spokenBy("nn1"), Term: 3}
			return candidate.RequestVote("nn2", voter.LocalAddr(), request, new(raft.RequestVoteResponse))
		},
		"pre-vote": func(candidate, voter *Transport) error {
			request := &raft.RequestPreVoteRequest{RPCHeader: spokenBy("nn1"), Term: 3}
			return candidate.RequestPreVote("nn2", voter.LocalAddr(), request, new(raft.RequestPreVoteResponse))
		},
	}
	for how, end := range ends {
		for kind, request := range requests {
			t.Run(kind+"/"+how, func(t *testing.T) {
				virtual.Run(t, func(t *testing.T) {
					candidate, candidatePort := newTestTransport(t, "nn1")
					voter, voterPort := newTestTransport(t, "nn2")
					respondAll(t, voter, func(command any) any {
						time.Sleep(time.Millisecond) // so that concurrent requests fill the pool
						if _, isVote := command.(*raft.RequestVoteRequest); isVote {
							return &raft.RequestVoteResponse{Term: 3}
						}
						return &raft.RequestPreVoteResponse{Term: 3}
					})
					var asking sync.WaitGroup
					for range maxPooledConnections {
						asking.Go(func() {
							if err := request(candidate, voter); err != nil {
								t.Error(err)
							}
						})
					}
					asking.Wait()

					end(t, candidatePort, voterPort)
					if err := request(candidate, voter); err != nil {
						t.Error(err)
					}
				})
			})
		}
	}
}
