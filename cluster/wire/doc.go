// Package wire reads and writes the bytes on a Raft port, strictly and within
// bounds. It only encodes and decodes: package raftport owns the connections, and decides whom to admit.
//
//   - preamble.go: what the two sides say before any byte of raft's own protocol,
//     and with which Status the dialler is welcomed or refused.
//   - message.go: raft's messages and the responses to them, the same bytes as those
//     of raft's own transport, and how long each part of them may be.
//   - unpack.go: MessagePack, in which they are written.
package wire
