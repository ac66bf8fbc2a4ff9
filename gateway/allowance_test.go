package gateway

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// transfers are uploads and downloads of 1 GiB that last until the test ends, each from another address.
type transfers struct {
	*Gateway
	t     *testing.T
	count int
	undo  []func()
}

func newTransfers(t *testing.T, memory admission.Memory) *transfers {
	g := new(Gateway)
	g.divide(memory)
	all := &transfers{Gateway: g, t: t}
	t.Cleanup(func() {
		for _, undo := range all.undo {
			undo()
		}
		if g.shared.used != 0 || g.reserve.used != 0 || g.transfers.Taken() != 0 {
			t.Error("not all was given back")
		}
	})
	return all
}

func (all *transfers) address() string {
	all.count++
	return fmt.Sprintf("127.0.0.%d:1", all.count)
}

func (all *transfers) later(undo func()) { all.undo = append(all.undo, undo) }

func (all *transfers) upload(least int64) (options client.UploadOptions) {
	allowance, err := all.Allowance(all.t.Context(), all.address(), 1<<30, least, all.later)
	if err != nil {
		all.t.Fatal(err)
	}
	allowance.Shape(&options)
	return options
}

func (all *transfers) download() int64 {
	if err := all.admitTransfer(all.t.Context(), all.address(), all.later); err != nil {
		all.t.Fatal(err)
	}
	bytes, giveBack := all.borrowForDownload(1 << 30)
	all.later(giveBack)
	return bytes
}

// Transfers that never end make nobody wait, and all together stay within the bound.
func TestUploadsGetWholeChunks(t *testing.T) {
	for _, c := range []struct {
		memory           admission.Memory
		downloads, whole int
	}{
		{0, 0, 18},
		{0, 20, 6},
		{8 << 30, 0, 64},
		{16 << 30, 20, 54},
	} {
		synctest.Test(t, func(t *testing.T) {
			all, began := newTransfers(t, c.memory), time.Now()
			var held int64
			for range c.downloads {
				held += all.download()
			}
			whole := 0
			for range 100 {
				options := all.upload(0)
				if held += options.ChunkSize; options.ChunkSize == dfs.DefaultChunkSize {
					whole++
				}
			}
			large := all.upload(16 << 20)
			if whole != c.whole || large.ChunkSize != 16<<20 || large.AwaitBuffer == nil || held > c.memory.Transfers()+int64(all.count)*mediumBytes || time.Since(began) > 0 {
				t.Errorf("%+v: %d whole chunks and one of %d bytes; %d bytes are held after %s", c, whole, large.ChunkSize, held, time.Since(began))
			}
		})
	}
}

// However many uploads never end, and whatever chunks they need, the largest chunk of a part can be borrowed at once.
func TestSlowUploadsLeaveMemoryToBorrow(t *testing.T) {
	for _, memory := range []admission.Memory{0, 4 << 30} {
		for _, least := range []int64{300 << 10, 2 << 20, 5 << 20, 16 << 20} {
			synctest.Test(t, func(t *testing.T) {
				all, began := newTransfers(t, memory), time.Now()
				var held int64
				for range memory.TransferCount() - 1 {
					allowance, err := all.Allowance(t.Context(), all.address(), 1<<30, least, all.later)
					if err != nil || allowance.ChunkSize < least || allowance.Bytes() > dfs.DefaultChunkSize {
						t.Fatalf("for chunks of %d bytes: %+v, %v", least, allowance, err)
					}
					held += allowance.Bytes()
				}
				giveBack, err := all.upload(16<<20).AwaitBuffer(t.Context(), 16<<20)
				if err != nil || held > memory.AllTransfers() || time.Since(began) > 0 {
					t.Fatalf("beside chunks of %d bytes: %v; %d bytes are held after %s", least, err, held, time.Since(began))
				}
				giveBack()
			})
		}
	}
}

func TestLoansCostNoWholeChunk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newTransfers(t, 0)
		borrow, loans := all.upload(0).Borrow, 0
		for giveBack := borrow(dfs.DefaultChunkSize); giveBack != nil; giveBack = borrow(dfs.DefaultChunkSize) {
			time.AfterFunc(time.Second, giveBack)
			loans++
		}
		if loans != 8 {
			t.Errorf("%d buffers were lent; the first half has room for 8", loans)
		}
		for i := 2; i <= 18; i++ {
			if size := all.upload(0).ChunkSize; size != dfs.DefaultChunkSize {
				t.Errorf("upload %d has chunks of %d bytes", i, size)
			}
		}
		if borrow(dfs.DefaultChunkSize) != nil {
			t.Error("a buffer was lent from the second half")
		}
	})
}

// A server of 8 GiB has half of that as its memory. One address, that of a proxy, gets the transfers.
func TestAThousandTransfersWaitForNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const memory = admission.Memory(4 << 30)
		all, began := newTransfers(t, memory), time.Now()
		var held int64
		for range 1500 {
			allowance, err := all.Allowance(t.Context(), "127.0.0.1:1", 1<<30, 0, all.later)
			if err != nil {
				t.Fatal(err)
			}
			held += allowance.Bytes()
		}
		for range 500 {
			held += all.download()
		}
		if held > memory.AllTransfers() || memory.AllTransfers() > int64(memory)/3 || time.Since(began) > 0 {
			t.Errorf("%d of %d bytes are held after %s", held, memory.AllTransfers(), time.Since(began))
		}
	})
}
