//go:build linux

package faults

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// CopyDir copies the directory of a node as it is, as somebody would who backs it
// up or moves it, and returns where the copy lies. The copy of a running node may
// hold files of different moments.
func (b *Bed) CopyDir(id string) (dir string) {
	b.t.Helper()
	n := b.node(id)
	b.copies++
	dir = b.Path(fmt.Sprintf("copy%d-of-%s", b.copies, id))
	if err := copyTree(n.dir, dir, b.Running(id)); err != nil {
		b.t.Fatal(err)
	}
	return dir
}

// PutBack replaces the directory of a node that does not run by a copy.
func (b *Bed) PutBack(id, dir string) {
	b.t.Helper()
	b.Wipe(id)
	if err := copyTree(dir, b.Dir(id), false); err != nil {
		b.t.Fatal(err)
	}
}

// copyTree copies a directory with all that is in it. Files that go away while it
// is in use are left out.
func copyTree(from, to string, inUse bool) error {
	if err := os.MkdirAll(to, 0o700); err != nil {
		return err
	}
	err := run("cp", "-a", from+"/.", to)
	if err != nil && inUse && strings.Contains(err.Error(), "No such file") {
		return nil
	}
	return err
}

// AddCopy starts a process as the NameNode id from dir, at an address of its own,
// with the flags of that NameNode. It returns the name by which Kill, Log and the
// like know it; it is not among NameNodes.
func (b *Bed) AddCopy(id, dir string) (name string) {
	b.t.Helper()
	b.copies++
	name = fmt.Sprintf("%sx%d", id, b.copies)
	b.addStray(b.node(id), name, dir)
	b.Start(name)
	return name
}

// addStray makes a node that passes itself off as another one.
func (b *Bed) addStray(original *node, name, dir string) {
	b.t.Helper()
	stray := b.newNode("nn", b.freeNumber())
	stray.id, stray.dir = name, dir
	stray.flags = atAddress(original.flags, original.address, stray.address)
	b.layLink(stray)
	b.t.Cleanup(func() { // before its link is undone
		if err := kill([]*node{stray}); err != nil {
			b.t.Error(err)
		}
	})
	b.strays = append(b.strays, stray)
}

// DropCopy kills what AddCopy or Move made a process of its own, for good.
func (b *Bed) DropCopy(name string) {
	b.t.Helper()
	n := b.node(name)
	b.Kill(name)
	b.strays = slices.DeleteFunc(b.strays, func(other *node) bool { return other == n })
	b.dropped = append(b.dropped, n)
}

// Move makes a NameNode that does not run one at another address, with a copy of
// its directory; Start starts it there. What is left at the old address has the
// name that is returned, and can be started, too. The bed must be on Loopback.
func (b *Bed) Move(id string) (old string) {
	b.t.Helper()
	n := b.node(id)
	if b.Running(id) || n.netns != "" || n.disk != nil {
		b.t.Fatalf("%s cannot be moved: it runs, or has a network or a disk of its own", id)
	}
	moved := b.newNode("nn", b.freeNumber())
	moved.id, moved.dir = id, b.CopyDir(id)
	moved.flags = atAddress(n.flags, n.address, moved.address)
	b.copies++
	n.id = fmt.Sprintf("%sx%d", id, b.copies)
	b.nodes[slices.Index(b.nodes, n)] = moved
	b.strays = append(b.strays, n)
	return n.id
}

// atAddress is a command line with another address of the node in it.
func atAddress(flags []string, from, to string) []string {
	changed := make([]string, len(flags))
	for i, flag := range flags {
		changed[i] = strings.ReplaceAll(flag, from+":", to+":")
	}
	return changed
}

// freeNumber is one that no NameNode has had as its ID, and no process has as its
// address.
func (b *Bed) freeNumber() int {
	b.t.Helper()
	taken := make(map[string]bool)
	for _, n := range slices.Concat(b.nodes, b.retired, b.strays) {
		taken[n.id], taken[n.address] = true, true
	}
	for number := 1; number <= maxNameNodes; number++ {
		if n := b.newNode("nn", number); !taken[n.id] && !taken[n.address] {
			return number
		}
	}
	b.t.Fatalf("a bed has at most %d NameNodes", maxNameNodes)
	return 0
}

// SetFlag gives a flag ("-self") another value for the next start of a node, or
// takes it from its command line when the value is "".
func (b *Bed) SetFlag(id, flag, value string) {
	b.t.Helper()
	n := b.node(id)
	n.flags = withFlag(n.flags, flag, value)
}

// withFlag expects each flag to be followed by its value.
func withFlag(line []string, flag, value string) []string {
	changed := slices.Clone(line)
	at := slices.Index(changed, flag)
	switch {
	case value == "" && at < 0:
	case value == "":
		changed = slices.Delete(changed, at, at+2)
	case at < 0:
		changed = append(changed, flag, value)
	default:
		changed[at+1] = value
	}
	return changed
}
