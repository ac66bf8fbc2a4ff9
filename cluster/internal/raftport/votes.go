package raftport

import (
	"errors"
	"io"
	"net"
	"syscall"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/seat"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// RequestVote is part of raft.Transport.
func (t *Transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	changes := t.changes(id)
	err := skipClosedConnections(func() error { return t.NetworkTransport.RequestVote(id, target, args, resp) })
	if err == nil {
		err = t.terms.check(resp.Term, nil)
	}
	if err != nil {
		return err
	}
	if !resp.Granted {
		return nil // there is no vote to record
	}
	return t.seats.Remember(dfs.NodeID(id), changes, seat.Memory{Term: args.Term})
}

// RequestPreVote is part of raft.WithPreVote.
func (t *Transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	err := skipClosedConnections(func() error { return t.NetworkTransport.RequestPreVote(id, target, args, resp) })
	if err != nil {
		return err
	}
	return t.terms.check(resp.Term, nil)
}

// skipClosedConnections repeats a request while it fails on a closed connection, at most once for each connection
// in raft's pool. A follower sends nothing, so its pool keeps the dead connections to a peer that has restarted. Raft
// asks for each vote only once, so each such connection would cost an election timeout. Asking twice is safe.
func skipClosedConnections(request func() error) error {
	err := request()
	for range maxPooledConnections {
		if !isClosed(err) {
			break
		}
		err = request()
	}
	return err
}

func isClosed(err error) bool {
	if decoding, ok := err.(interface{ Cause() error }); ok { // raft's decoder has no Unwrap
		err = decoding.Cause()
	}
	return errors.Is(err, net.ErrClosed) || errors.Is(err, io.EOF) || errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)
}
