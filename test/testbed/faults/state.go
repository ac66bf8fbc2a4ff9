//go:build linux

package faults

import (
	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/samestate"
)

// StateDocuments returns the files of a meta-dir in which a snapshot shows the state.
func StateDocuments() []string { return samestate.Documents() }

// SameState is samestate.Expect for the NameNodes that run.
func (b *Bed) SameState(c *client.Client) {
	b.t.Helper()
	samestate.Expect(b.t, c, func() (running []samestate.NameNode) {
		for _, id := range b.NameNodes() {
			if b.Running(id) {
				running = append(running, samestate.NameNode{ID: id, URL: b.URL(id), MetaDir: b.MetaDir(id)})
			}
		}
		return running
	})
}
