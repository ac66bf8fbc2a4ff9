// Package member is the way of a change into the log: every handler and every duty
// goes it. A Proposer lets commands that come at the same time share an entry, knows the
// answers to requests that come again, refuses what there is no room for, and makes sure
// of a refusal before it is given.
//
//   - proposer.go: Propose, and what can be asked before
//   - recollection.go: since when all requests are remembered
//
// A Proposer has no lock of its own; recollection.mu is a leaf lock.
package member
