// Package fsmtest feeds a real state machine with commands, without Raft, for
// tests of what reads its state.
package fsmtest
