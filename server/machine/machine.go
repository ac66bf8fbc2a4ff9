package machine

import (
	"context"
	"os"
	"time"

	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/internal/testhook"
	"github.com/dfs-go/dfs-go/namenode"
)

// Machine is a simulated machine. A nil Machine is the real one.
type Machine struct {
	Name     string
	Network  network.Network
	Now      func() time.Time // the wall clock
	DiskHook disk.Hook        // sees each operation on a data directory
	LogSync  testhook.LogSync // sees each fsync of the Raft log
	Day      time.Duration    // the length of a day for lifecycle rules; 0 for 24 hours

	StateBytes int64 // caps the memory for the namespace; with 0, the cap follows from the setting "memory"
}

type contextKey struct{}

// NewContext returns the context of a command that runs on a simulated machine.
func NewContext(ctx context.Context, m *Machine) context.Context {
	ctx = network.NewContext(ctx, m.Network)
	ctx = testhook.WithLogSync(ctx, m.LogSync)
	return context.WithValue(ctx, contextKey{}, m)
}

// FromContext returns the Machine of NewContext, or nil for the real one.
func FromContext(ctx context.Context) *Machine {
	m, _ := ctx.Value(contextKey{}).(*Machine)
	return m
}

// Hostname returns the name of the machine, or "" if it has none.
func (m *Machine) Hostname() string {
	if m != nil {
		return m.Name
	}
	name, _ := os.Hostname() // callers fall back on the address
	return name
}

// PlaceNameNode makes a NameNode run on the machine.
func (m *Machine) PlaceNameNode(config *namenode.Config) {
	if m == nil {
		return
	}
	config.Network = m.Network
	config.Now = m.Now
	config.StateBytes = m.StateBytes
	if m.Day > 0 {
		ShortenDay(config, m.Day)
	}
}

// PlaceDataNode makes a DataNode run on the machine.
func (m *Machine) PlaceDataNode(config *datanode.Config) {
	if m == nil {
		return
	}
	config.Network = m.Network
	config.Now = m.Now
	config.DiskHook = m.DiskHook
}

// ShortenDay shortens the periods that have no flag, so that a test sees lifecycle rules expire
// objects, and idle files being compacted.
func ShortenDay(config *namenode.Config, day time.Duration) {
	config.LifecycleDay = day
	config.LifecycleInterval = day / 4
	config.CompactIdle = day / 4
}
