//go:build linux

package faults

import (
	"fmt"
	"strings"
)

// maxSeconds is how many DataNodes can have a second address.
const maxSeconds = 50

// UseSecond gives a DataNode (Namespaces) a second address, by which others are
// to reach it after its next start. What it sends by itself goes on coming from
// the first one: so it can be heard and not be reached.
func (b *Bed) UseSecond(id string) {
	b.t.Helper()
	b.GiveSecond(id)
	b.SetFlag(id, "-addr", fmt.Sprintf(":%d", httpPort))
	b.SetFlag(id, "-self", fmt.Sprintf("http://%s:%d", b.second(id), httpPort))
}

// second is the second address of a DataNode.
func (b *Bed) second(id string) string {
	b.t.Helper()
	n := b.linked(id)
	var number int
	if _, err := fmt.Sscanf(n.id, "dn%d", &number); err != nil || number > maxSeconds {
		b.t.Fatalf("%s has no second address", id)
	}
	network := n.address[:strings.LastIndexByte(n.address, '.')]
	return fmt.Sprintf("%s.%d", network, 200+number)
}

// TakeSecond takes its second address from a DataNode: nobody reaches it there.
func (b *Bed) TakeSecond(id string) { b.changeSecond(id, "del") }

// GiveSecond undoes TakeSecond.
func (b *Bed) GiveSecond(id string) { b.changeSecond(id, "add") }

func (b *Bed) changeSecond(id, what string) {
	b.t.Helper()
	b.system("ip", "-n", b.linked(id).netns, "addr", what, b.second(id)+"/24", "dev", "eth0")
}

// CutFromSecond loses all packets from a node to the second address of another.
func (b *Bed) CutFromSecond(from, to string) { b.cutAddress(from, b.second(to)) }

// HealFromSecond undoes CutFromSecond.
func (b *Bed) HealFromSecond(from, to string) { b.healAddress(from, b.second(to)) }
