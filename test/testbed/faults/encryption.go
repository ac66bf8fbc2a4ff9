//go:build linux

package faults

import (
	"os"

	"github.com/dfs-go/dfs-go/internal/localfs/encryption"
)

// MasterKey returns the file of the bed's master key, which it makes at the first call.
func (b *Bed) MasterKey() string {
	b.t.Helper()
	file := b.Path("master.key")
	if _, err := os.Stat(file); err != nil {
		if _, err := encryption.CreateMasterKey(file); err != nil {
			b.t.Fatal(err)
		}
	}
	return file
}

// environment is that of all nodes and commands.
func (b *Bed) environment() []string {
	if !b.options.Encrypted {
		return os.Environ()
	}
	return append(os.Environ(), "DFS_MASTER_KEY_FILE="+b.MasterKey())
}

// unlock lets the bed and its test look into the directories of an Encrypted bed after a power cut.
func (b *Bed) unlock(nodes []*node) {
	b.t.Helper()
	if !b.options.Encrypted {
		return
	}
	keyring := encryption.NewKeyring(b.MasterKey())
	if err := keyring.Load(); err != nil {
		b.t.Fatal(err)
	}
	for _, n := range nodes {
		for _, dir := range append(n.dirs(), n.dir) {
			if err := keyring.Unlock(dir); err != nil {
				b.t.Fatal(err)
			}
		}
	}
}

// Remount unmounts the disks (Ext4) of a node that does not run, and mounts them again, which locks
// their encrypted directories. In between it calls look, unless that is nil, with each image.
func (b *Bed) Remount(id string, look func(image string)) {
	b.t.Helper()
	n := b.node(id)
	for _, p := range append([]location{{dir: n.dir, disk: n.disk}}, n.more...) {
		if p.disk == nil || p.disk.Kind != Ext4 {
			continue
		}
		if err := run("sync", "--file-system", p.disk.point); err != nil { // another mount namespace may keep it mounted
			b.t.Fatal(err)
		}
		if err := p.disk.unmount(); err != nil {
			b.t.Fatal(err)
		}
		if err := p.disk.detachImage(); err != nil {
			b.t.Fatal(err)
		}
		if look != nil {
			look(p.disk.image)
		}
		if err := p.disk.mount(); err != nil {
			b.t.Fatal(err)
		}
	}
}
