// Package membership reads from the log of a NameNode how it has changed the Raft group as its
// leader. A test that polls the status would miss a group that lasts for a moment.
package membership
