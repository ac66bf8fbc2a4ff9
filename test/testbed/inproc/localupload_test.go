package inproc_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// garbling is a connection that changes a byte of each long write.
type garbling struct{ net.Conn }

func (g garbling) Write(p []byte) (int, error) {
	if len(p) > 4<<10 {
		p = bytes.Clone(p)
		p[len(p)/2]++
	}
	return g.Conn.Write(p)
}

// The client is in the process of dn1, like the gateway of a server.
func TestUploadsToTheDataNodeInTheProcess(t *testing.T) {
	for name, fault := range map[string]struct {
		op               disk.Op
		delay            time.Duration
		err              error
		stopped, garbled bool
	}{
		"all is well":           {},
		"writes hang":           {op: disk.OpWrite, delay: time.Minute},
		"writes fail":           {op: disk.OpWrite, err: errors.New("a failure of the test")},
		"the DataNode stops":    {stopped: true},
		"the bytes are damaged": {garbled: true},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				var ails atomic.Bool
				cluster, c := inproc.Run(t, 1, 3, encrypted, inproc.OnDataNodes(func(config *datanode.Config) {
					if config.ID != "dn1" {
						return
					}
					config.DiskHook = func(op disk.Op, _ string) error {
						if !ails.Load() || op != fault.op {
							return nil
						}
						time.Sleep(fault.delay)
						return fault.err
					}
				}))
				meter, node := &memnet.Meter{Network: cluster.Network("client")}, cluster.DataNode("dn1")
				config := cluster.ClientConfig()
				config.Network, config.LocalDataNode, config.Relayed = meter, "dn1", true
				config.LocalConnect = func(ctx context.Context) (net.Conn, error) {
					conn, err := node.Connect(ctx)
					if err == nil && fault.garbled {
						conn = garbling{conn}
					}
					return conn, err
				}
				gateway := inproc.NewClient(t, config)
				ails.Store(true)
				if fault.stopped {
					must(t, cluster.Stop("dn1"))
				}
				content, began := inproc.Content(4<<20+300<<10, 1), time.Now()
				moved := meter.During(func() {
					_, err := gateway.Upload(t.Context(), "/f", bytes.NewReader(content), client.UploadOptions{})
					must(t, err)
				})
				if took := time.Since(began); took > 5*time.Second || (moved < 100<<10) != (name == "all is well") {
					t.Errorf("the upload took %s, and sent %d bytes through sockets", took, moved)
				}
				ails.Store(false)
				inproc.Expect(t, c, "/f", content)
				time.Sleep(time.Minute) // what was left behind ends
			})
		})
	}
}
