package member

import (
	"crypto/rand"
	"encoding/binary"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/eligibility"
)

// Info is what a node tells anyone who connects to its Raft port.
type Info struct {
	ID           dfs.NodeID
	Instance     string        // the random ID of its meta-dir
	ClusterID    dfs.ClusterID // "" while it belongs to no cluster
	Term         uint64        // its current Raft term
	LastIndex    uint64        // of its log
	AppliedIndex uint64        // of the last entry that its state machine has applied
	HasState     bool          // it is, or was, a member of a group
	Full         bool          // its disk has no space for more log
	PeersDigest  dfs.Checksum  // of the list of peers that it was given; see Digest
	Standing

	Facts *eligibility.Facts // how fit it is to lead; only in the response to a handshake, else nil
}

// Standing is the part of a handshake that says which process a NameNode is, to which generation of the cluster
// it belongs, and which feature levels it can read.
type Standing struct {
	Incarnation Incarnation
	Generation  uint64 // the number of the cluster's history; a restore or a recovery raises it
	Levels      Levels // that its binary can read
	Level       uint64 // the feature level of its state
	LastTerm    uint64 // of the last entry of its log
	Version     string // of its binary
	Ready       bool   // takes part in raft
}

// Incarnation is one process among all that were started from a meta-dir.
type Incarnation struct {
	Count uint64 // of starts; 0 when they are not counted
	Nonce uint64 // random; 0 only in a Known of a member whose process is not recorded yet
}

// ReplacedBy tells whether process other has replaced process i, given that both have the same meta-dir ID. Each
// start raises the count before the process sends anything. So i was started earlier if its count is lower, and runs
// on a copy of the meta-dir if the counts are equal. ReplacedBy returns false if a count or a nonce is unknown (0).
func (i Incarnation) ReplacedBy(other Incarnation) bool {
	if !i.isKnown() || !other.isKnown() {
		return false
	}
	return i != other && i.Count <= other.Count
}

func (i Incarnation) isKnown() bool {
	return i.Count != 0 && i.Nonce != 0
}

// Known is what the replicated state says of a member.
type Known struct {
	Instance    string // the ID of the member's meta-dir; "" when none is recorded
	Incarnation Incarnation
	// Term and Index are of the newest entry that the member has acknowledged and
	// that was committed.
	Term, Index uint64
	Removed     bool // it was removed from the group
}

// Levels is a range of feature levels, both ends included. A feature level says what may be
// written to the log, to snapshots and to other nodes.
type Levels struct {
	Min, Max uint64
}

// Contain tells whether a binary of these levels can read a level.
func (l Levels) Contain(level uint64) bool { return l.Min <= level && level <= l.Max }

// NewNonce returns the random part of an Incarnation. It is never zero, which stands for no process.
func NewNonce() uint64 {
	for {
		var b [8]byte
		_, _ = rand.Read(b[:]) // never fails
		if nonce := binary.BigEndian.Uint64(b[:]); nonce != 0 {
			return nonce
		}
	}
}

// Check refuses an ID or an address that no member can have.
func Check(id dfs.NodeID, raftAddr string) error {
	if _, err := dfs.ParseNodeID(string(id)); err != nil {
		return err
	}
	_, err := dfs.ParseHostPort(raftAddr)
	return err
}

// CheckConfiguration refuses a configuration with an invalid or duplicate member, or without a voter.
func CheckConfiguration(c raft.Configuration) error {
	ids := make(map[raft.ServerID]bool)
	addresses := make(map[raft.ServerAddress]bool)
	voters := 0
	for _, s := range c.Servers {
		if err := Check(dfs.NodeID(s.ID), string(s.Address)); err != nil {
			return dfs.Errorf(dfs.Invalid, "a list of members with an invalid member: %w", err)
		}
		switch {
		case ids[s.ID] || addresses[s.Address]:
			return dfs.Errorf(dfs.Invalid, "a list of members with %s or its address twice", s.ID)
		case s.Suffrage > raft.Staging: // the highest value that raft defines
			return dfs.Errorf(dfs.Invalid, "a list of members with an unknown voting status")
		case s.Suffrage == raft.Voter:
			voters++
		}
		ids[s.ID], addresses[s.Address] = true, true
	}
	if voters == 0 {
		return dfs.Errorf(dfs.Invalid, "a list of members without a voter")
	}
	return nil
}
