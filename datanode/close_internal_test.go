package datanode

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// A disk that hangs must not keep the process from ending.
func TestCloseOnADiskThatHangs(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		host := memnet.For(t).Host("dn1")
		goOn, reached := make(chan struct{}), make(chan struct{}, 1)
		var hangs atomic.Bool
		d, err := New(Config{
			ID: "dn1", Addr: "127.0.0.1:0", NameNodes: []string{"http://127.0.0.1:1"}, DataDirs: []string{t.TempDir()}, Reserve: 1, Network: host,
			DiskHook: func(op disk.Op, _ string) error {
				if hangs.Load() && op == disk.OpRead {
					select {
					case reached <- struct{}{}:
					default:
					}
					<-goOn
				}
				return nil
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := d.Open(t.Context()); err != nil {
			t.Fatal(err)
		}
		awaitLoaded(t, d.store)
		store(t, d.store, 1)
		hangs.Store(true)
		responded := make(chan struct{})
		go func() {
			defer close(responded)
			if response, err := host.Client(t).Get(d.URL() + protocol.GetChunk.Path(dfs.ChunkID(1).String())); err == nil {
				t.Errorf("answered %s", response.Status)
				_ = response.Body.Close()
			}
		}()
		<-reached
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if err := d.Close(ended); dfs.CodeOf(err) != dfs.Internal {
			t.Errorf("closed with %v", err)
		}
		if err := d.Wait(); err != nil {
			t.Error(err)
		}
		<-responded
		close(goOn)
		<-d.gate.close()
		d.goroutines.Wait()
	})
}
