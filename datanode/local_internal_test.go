package datanode

import (
	"bytes"
	"context"
	"reflect"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// localBed is a DataNode that holds the chunks 1 to 3, each of two steps.
type localBed struct {
	*DataNode
	t      *testing.T
	data   []byte
	onRead atomic.Pointer[func() error]
}

func newLocalBed(t *testing.T) *localBed {
	b := &localBed{t: t, data: bytes.Repeat([]byte("data"), byterange.ReplicaStep/2)}
	var err error
	b.DataNode, err = New(Config{
		ID: "dn1", Addr: "127.0.0.1:0", NameNodes: []string{"http://127.0.0.1:1"}, DataDirs: []string{t.TempDir()}, Reserve: 1,
		Network: memnet.For(t).Host("dn1"),
		DiskHook: func(op disk.Op, _ string) error {
			if do := b.onRead.Load(); do != nil && op == disk.OpRead {
				return (*do)()
			}
			return nil
		},
	})
	b.must(err)
	b.must(b.Open(t.Context()))
	t.Cleanup(func() { b.must(b.Close(context.Background())) })
	awaitLoaded(t, b.store)
	for id := range dfs.ChunkID(3) {
		storeData(t, b.store, id+1, b.data)
	}
	return b
}

func (b *localBed) must(err error) {
	if b.t.Helper(); err != nil {
		b.t.Fatal(err)
	}
}

func (b *localBed) open(id dfs.ChunkID) byterange.LocalReplica {
	b.t.Helper()
	replica, err := b.OpenReplica(b.t.Context(), id, "")
	b.must(err)
	return replica
}

func (b *localBed) count(counter prometheus.Counter) float64 {
	var value dto.Metric
	b.must(counter.Write(&value))
	return value.GetCounter().GetValue()
}

func TestLocalReadsAreCounted(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		b := newLocalBed(t)
		s, replica, slots := b.server, b.open(1), 0
		b.onRead.Store(new(func() error {
			slots = s.reads.permits.Taken()
			time.Sleep(time.Second)
			return nil
		}))
		b.must(replica.Read(t.Context(), make([]byte, 1000), 0))
		if after := s.reads.permits.Taken(); slots != 1 || after != 0 {
			t.Errorf("%d slots are taken during a read, and %d after it", slots, after)
		}
		replica.Close()
		synctest.Wait()
		sent, requests := b.count(s.metrics.sent), b.count(s.metrics.requests.WithLabelValues(protocol.GetChunk.Pattern, "200"))
		load := reflect.ValueOf(s.maintenance).Elem().FieldByName("commands").Elem().FieldByName("clients").FieldByName("seconds").Float()
		if sent != 1000 || requests != 1 || load != 1 {
			t.Errorf("the DataNode has counted %g bytes, %g requests and a client load of %g", sent, requests, load)
		}
	})
}

func TestALocalReadThatHangsIsLeftBehind(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		b := newLocalBed(t)
		replica := b.open(1)
		b.onRead.Store(new(func() error {
			time.Sleep(time.Minute)
			return nil
		}))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		buffer, began := make([]byte, 1000), time.Now()
		err := replica.Read(ctx, buffer, 0)
		replica.Close()
		if took := time.Since(began); err == nil || took != time.Second {
			t.Errorf("the read has ended after %s with %v", took, err)
		}
		b.onRead.Store(nil)
		time.Sleep(readTimeout)
		if _, err := b.OpenReplica(t.Context(), 2, ""); dfs.CodeOf(err) != dfs.Unavailable {
			t.Errorf("the disk is not taken to hang: %v", err)
		}
		time.Sleep(time.Minute)
		if !bytes.Equal(buffer, make([]byte, len(buffer))) {
			t.Error("the read that was left behind has written into the caller's buffer")
		}
		b.open(2).Close()
	})
}

// The kernel's read of the page cache starts to read ahead, and so waits for a disk whose queue is full.
func TestAReadOfThePageCacheThatHangsIsLeftBehind(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		b := newLocalBed(t)
		replica := b.open(1)
		b.onRead.Store(new(func() error {
			time.Sleep(time.Minute)
			return nil
		}))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		err := replica.ReadCached(ctx, make([]byte, 1000), 0)
		replica.Close()
		if took := time.Since(began); err == nil || took != time.Second {
			t.Errorf("the read has ended after %s with %v", took, err)
		}
		b.onRead.Store(nil)
		time.Sleep(time.Minute) // what was left behind ends
	})
}

// The first step of each chunk succeeds, which must not make up for the failure of the second.
func TestLocalReadErrorsCountAgainstTheDisk(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		b := newLocalBed(t)
		for id := range dfs.ChunkID(disk.MaxBadReads) {
			b.must(b.store.Steady(1))
			replica, buffer := b.open(id+1), make([]byte, byterange.ReplicaStep)
			b.must(replica.Read(t.Context(), buffer, 0))
			b.onRead.Store(new(func() error { return syscall.EIO }))
			if err := replica.Read(t.Context(), buffer, byterange.ReplicaStep); dfs.CodeOf(err) != dfs.Internal {
				t.Errorf("the read has ended with %v", err)
			}
			b.onRead.Store(nil)
			replica.Close()
			synctest.Wait()
		}
		if b.store.Steady(1) == nil {
			t.Error("the disk is still in service")
		}
	})
}

func TestARefusedOrClosedDataNodeOpensNoReplica(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		b := newLocalBed(t)
		b.standing.refuse(dfs.Errorf(dfs.Conflict, "it was removed"))
		if _, err := b.OpenReplica(t.Context(), 1, ""); dfs.CodeOf(err) != dfs.Conflict {
			t.Errorf("a refused DataNode says %v", err)
		}
		b.standing.accept()
		replica := b.open(1)
		defer replica.Close()
		<-b.gate.close()
		if _, err := b.OpenReplica(t.Context(), 1, ""); dfs.CodeOf(err) != dfs.Unavailable {
			t.Errorf("a closing DataNode says %v", err)
		}
		if err := replica.Read(t.Context(), make([]byte, 1), 0); dfs.CodeOf(err) != dfs.Unavailable {
			t.Errorf("an open replica of a closing DataNode says %v", err)
		}
	})
}
