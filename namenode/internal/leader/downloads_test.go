package leader

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func fileOf(path string, size int64, ids ...dfs.ChunkID) *fsm.File {
	file := new(fsm.File)
	file.Path = path
	file.Size = size
	for _, id := range ids {
		file.Contents = append(file.Contents, fsm.Chunk{ID: id})
	}
	return file
}

func TestADownloadIsRememberedForOneToTwoPeriods(t *testing.T) {
	for _, begins := range []time.Duration{0, DownloadPeriod - time.Second, 5 * DownloadPeriod} {
		synctest.Test(t, func(t *testing.T) {
			table := newDownloads(1)
			time.Sleep(begins)
			table.Record("alice", fileOf("/f", 1<<30, 63, 64))
			for _, remembered := range []bool{true, false} {
				time.Sleep(DownloadPeriod)
				if table.MayNeed(64) != remembered || table.WasLocatedFor(Downloader{"alice", "/f"}, 63) != remembered {
					t.Errorf("a download that begins after %s should be remembered: %t", begins, remembered)
				}
			}
		})
	}
}

func TestOnlyTheChunksAndTheReaderOfADownloadAreRemembered(t *testing.T) {
	table := newDownloads(1)
	table.Record("alice", fileOf("/f", 1<<30, 5, 7))
	table.Record("alice", fileOf("/small", readAtOnce, 6))
	if table.MayNeed(6) || table.MayNeed(5+64) || table.WasLocatedFor(Downloader{"alice", "/f"}, 6) {
		t.Error("another chunk counts as located")
	}
	if table.WasLocatedFor(Downloader{"bob", "/f"}, 5) || table.WasLocatedFor(Downloader{"alice", "/g"}, 5) {
		t.Error("the chunk counts as located for another key or path")
	}
}

func TestANewLeaderKeepsOlderChunksForOnePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := newDownloads(100)
		time.Sleep(DownloadPeriod - time.Second)
		if !table.MayNeed(99) || table.MayNeed(100) || table.WasLocatedFor(Downloader{}, 99) {
			t.Error("exactly the older chunks should be kept, and be located for nobody")
		}
		time.Sleep(time.Second)
		if table.MayNeed(99) {
			t.Error("it is kept for longer")
		}
	})
}

func TestReadersAreBounded(t *testing.T) {
	table := newDownloads(1)
	for i := range maxReaderBlocks + 1 {
		table.Record("alice", fileOf(fmt.Sprint("/", i), 1<<30, 1))
	}
	table.Record("alice", fileOf("/last", 1<<30, 1000))
	if len(table.current.readers) > maxReaderBlocks || !table.MayNeed(1000) {
		t.Errorf("%d readers are remembered; the last chunk is kept: %t", len(table.current.readers), table.MayNeed(1000))
	}
}
