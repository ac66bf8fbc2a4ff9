//go:build linux

package faults

import "strconv"

// Port is one of a server's.
type Port int

// The ports by which servers reach each other.
const (
	NameNodePort Port = httpPort
	RaftPort     Port = serverRaftPort
	DataNodePort Port = httpPort + 2
)

// ClosePort is a firewall before a port of a node (Namespaces): nothing leaves that port until open is called.
func (b *Bed) ClosePort(id string, port Port) (open func()) {
	b.t.Helper()
	return b.closePort(id, port, "all")
}

// ClosePortTo is ClosePort for one other node only.
func (b *Bed) ClosePortTo(id string, port Port, other string) (open func()) {
	b.t.Helper()
	return b.closePort(id, port, b.addressOf(other))
}

func (b *Bed) closePort(id string, port Port, to string) (open func()) {
	rule := func(change string) {
		b.system("ip", "-n", b.linked(id).netns, "rule", change, "to", to, "sport", strconv.Itoa(int(port)), "blackhole")
	}
	rule("add")
	return func() { rule("del") }
}
