package inproc_test

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
	"github.com/dfs-go/dfs-go/internal/testhook"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// oneStripe is three DataNodes with two disks each, and a file of four chunks. All its replicas are on the
// first disks, so each pair of data chunks must be separated.
type oneStripe struct {
	*coded
	secondIsFull atomic.Bool
	slow         atomic.Bool // verifying a chunk of 32 MiB takes 6 seconds, and so does the fsync of a new one
}

var threeNodes = []dfs.NodeID{"dn1", "dn2", "dn3"}

func runOneStripe(t *testing.T, chunkSize int64) *oneStripe {
	s := runOnTwoDisks(t)
	data := inproc.Content(4*int(chunkSize), 1)
	s.files["/c/f"] = data
	_, err := s.c.Upload(t.Context(), "/c/f", bytes.NewReader(data), client.UploadOptions{Size: int64(len(data)), ChunkSize: chunkSize})
	must(t, err)
	s.openSecondDisks()
	return s
}

// runOnTwoDisks begins without files, and with full second disks.
func runOnTwoDisks(t *testing.T) *oneStripe {
	s := &oneStripe{coded: &coded{t: t, files: make(map[string][]byte)}}
	s.secondIsFull.Store(true)
	var mounted sync.Map
	mount := func(dir string, full *atomic.Bool) {
		if _, again := mounted.LoadOrStore(dir, true); again {
			return
		}
		t.Cleanup(testhook.Mount(dir, func() (capacity, available int64) {
			if full.Load() {
				return 10 << 30, 0
			}
			return 10 << 30, 9 << 30
		}))
	}
	s.Cluster, s.c = inproc.Run(t, 1, 3, inproc.OnDataNodes(func(config *datanode.Config) {
		config.DataDirs = append(config.DataDirs, config.DataDirs[0]+"-second")
		mount(config.DataDirs[0], new(atomic.Bool))
		mount(config.DataDirs[1], &s.secondIsFull)
		config.Reserve = 1
		config.DiskHook = s.beforeDiskOp
	}))
	must(t, s.c.MkdirAll(t.Context(), "/c"))
	return s
}

func (s *oneStripe) openSecondDisks() {
	s.secondIsFull.Store(false)
	time.Sleep(10 * time.Second) // until the leader has heard of the room
}

func (s *oneStripe) beforeDiskOp(op disk.Op, path string) error {
	switch {
	case !s.slow.Load():
	case op == disk.OpRead:
		time.Sleep(12 * time.Millisecond)
	case op == disk.OpSyncFile && filepath.Base(filepath.Dir(path)) == "tmp":
		time.Sleep(6 * time.Second)
	}
	return nil
}

func (s *oneStripe) code() {
	s.t.Helper()
	s.askForPairs()
	s.awaitPairsApart()
}

func (s *oneStripe) askForPairs() {
	s.t.Helper()
	_, err := admin.New(s.c).SetConfig(s.t.Context(), "shards-per-server", "2", false)
	must(s.t, err)
	s.set("/c", client.PolicyChange{Set: map[string]string{client.SettingRedundancy: "4+2", client.SettingEncodeAfter: "0s"}})
}

// onDisks returns the chunk files on the two disks of a DataNode.
func (s *oneStripe) onDisks(id dfs.NodeID) (first, second []string) {
	first, _ = s.chunkFiles(id)
	second, _ = s.chunkFiles(id + "-second")
	return first, second
}

func (s *oneStripe) await(what string, done func(*health.Status) bool) {
	s.t.Helper()
	for deadline := time.Now().Add(10 * time.Minute); ; time.Sleep(time.Second) {
		status, err := admin.New(s.c).Status(s.t.Context())
		must(s.t, err)
		if done(&status) {
			return
		}
		if time.Now().After(deadline) {
			files, _ := s.chunkFiles("dn*")
			s.t.Fatalf("waited in vain until %s: %s, %+v; the chunk files are %q", what, status.State, status.Findings, files)
		}
	}
}

func (s *oneStripe) awaitPairsApart() {
	s.t.Helper()
	s.await("each disk has one shard", func(status *health.Status) bool {
		for _, id := range threeNodes {
			if first, second := s.onDisks(id); len(first) != 1 || len(second) != 1 {
				return false
			}
		}
		return status.State == health.Healthy
	})
}

func TestPairsAreCodedOnDisksThatAreSlowerThanAConfirmation(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := runOneStripe(t, dfs.MaxCodedChunk)
		s.slow.Store(true)
		s.code()
		s.slow.Store(false)
	})
}

// putPairOnOneDisk moves a shard while dn1 is stopped, and leaves no space to move it back.
func (s *oneStripe) putPairOnOneDisk() {
	must(s.t, s.Stop("dn1"))
	_, second := s.onDisks("dn1")
	below, err := filepath.Rel(s.DataDir("dn1-second"), second[0])
	must(s.t, err)
	must(s.t, os.Rename(second[0], filepath.Join(s.DataDir("dn1"), below)))
	s.secondIsFull.Store(true)
	must(s.t, s.StartDataNode(s.t.Context(), "dn1"))
	s.await("the pair is reported", func(status *health.Status) bool {
		return status.DataNodes[0].SharedPairs == 1 && status.State == health.AtRisk
	})
}

func TestAPairThatWasCopiedToOneDiskIsSeparated(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := runOneStripe(t, codedChunk)
		s.code()
		s.putPairOnOneDisk()
		s.secondIsFull.Store(false)
		s.awaitPairsApart()
	})
}

// A restarted NameNode has forgotten the DataNodes' reports, and a restarted DataNode its sweep.
func TestAPairOnOneDiskNeverCountsAsTwoDisks(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := runOneStripe(t, codedChunk)
		s.code()
		s.expectDiskMargin(2)
		s.putPairOnOneDisk()
		s.expectDiskMargin(1)
		for _, id := range []dfs.NodeID{"nn1", "dn1"} {
			must(t, s.Stop(id))
			must(t, s.Start(t.Context(), id))
			s.expectDiskMargin(1)
		}
		s.secondIsFull.Store(false)
		s.awaitPairsApart()
		s.await("the margin is back", func(status *health.Status) bool { return *status.DiskMargin == 2 })
	})
}

// expectDiskMargin watches the status, fsck and the policy for five seconds. None may promise more, and
// in the end all give the margin.
func (s *oneStripe) expectDiskMargin(want int) {
	s.t.Helper()
	var margins map[string]*int
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		status, err := admin.New(s.c).Status(s.t.Context())
		must(s.t, err)
		report, err := admin.New(s.c).Fsck(s.t.Context())
		must(s.t, err)
		policy, err := s.c.Policy(s.t.Context(), "/c")
		must(s.t, err)
		margins = map[string]*int{"the status": status.DiskMargin, "fsck": report.DiskMargin, "the policy": policy.DiskMargin}
		for who, margin := range margins {
			if margin != nil && *margin > want {
				s.t.Fatalf("%s promises %d disks, and the file survives %d", who, *margin, want)
			}
		}
	}
	for who, margin := range margins {
		if margin == nil || *margin != want {
			s.t.Fatalf("%s does not give the margin of %d disks", who, want)
		}
	}
}

// The off-site repair sends lost shards without the names of their partners.
func TestShardsFromTheOffsiteCopyAreSwept(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := runOneStripe(t, codedChunk)
		s.code()
		s.secondIsFull.Store(true)
		for _, file := range s.filesByChunk()[:4] { // the data chunks
			must(t, os.Remove(file))
		}
		s.scrub("/c/f")
		waitFsck(t, s.c, "the chunks are missing", func(r admin.Report) bool { return r.Missing >= 4 })
		repairer := clientcore.Of(s.c)
		var lost protocol.LostReply
		must(t, repairer.Call(t.Context(), protocol.ListLost, leader.Request{Out: &lost}))
		for data := range slices.Chunk(s.files["/c/f"], codedChunk) {
			at := slices.IndexFunc(lost.Chunks, func(c protocol.LostChunk) bool { return c.CRC32C == dfs.ChecksumOf(data) })
			must(t, repairer.MendChunk(t.Context(), lost.Chunks[at].ChunkInfo, data))
		}
		// Four shards lie on three disks. At the first report, the leader gives the stripe its replicas back.
		s.await("a pair is reported", func(status *health.Status) bool {
			reports := func(n health.DataNode) bool { return n.SharedPairs > 0 }
			return status.State == health.AtRisk && slices.ContainsFunc(status.DataNodes, reports)
		})
		s.secondIsFull.Store(false)
		s.awaitPairsApart()
	})
}
