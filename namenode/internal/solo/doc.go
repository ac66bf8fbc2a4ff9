// Package solo is a leader for tests of handlers: a group of one, without Raft, without a
// disk and without a network. It is to live in a bubble of testing/synctest, where
// waiting costs no time.
package solo
