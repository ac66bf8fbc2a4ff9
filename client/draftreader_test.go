package client_test

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/clientcore/writebuffer"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// compactSoon has the leader replace the chunks of an edited file, and delete the old ones at once.
var compactSoon = inproc.OnNameNodes(func(config *namenode.Config) {
	config.CompactIdle = time.Second
	config.Set(clusterconfig.ReclaimGrace, "0")
})

// racingReader reads a draft as a mount does, and checks each byte against the contents that it may see.
type racingReader struct {
	*rand.Rand
	t      *testing.T
	reader *writebuffer.Reader
	next   int // where its last read has ended
	served *atomic.Int64
}

func (r *racingReader) read(contents [][]byte) {
	offset, length := r.next, 1+r.IntN(3000)
	if size := len(contents[0]); r.IntN(4) == 0 || offset > size {
		offset = r.IntN(size + 100)
	}
	r.next = offset + length
	got, err := r.reader.Lend(r.t.Context(), int64(offset), length)
	if got != nil {
		defer r.reader.Return()
	} else if err == nil {
		var n int
		got = bytes.Repeat([]byte{0xff}, length)
		n, err = r.reader.ReadAt(r.t.Context(), got, int64(offset))
		got = got[:n]
	}
	if errors.Is(err, writebuffer.ErrUseOwner) {
		return
	}
	if err != nil && err != io.EOF {
		r.t.Errorf("%d bytes at %d: %v", length, offset, err)
		return
	}
	r.served.Add(1)
	if !slices.ContainsFunc(contents, func(c []byte) bool { return len(got) == max(0, min(length, len(c)-offset)) }) {
		r.t.Errorf("%d bytes at %d: got %d, which fits no size of the file", length, offset, len(got))
	}
	for i, b := range got {
		if !slices.ContainsFunc(contents, func(c []byte) bool { return offset+i < len(c) && c[offset+i] == b }) {
			r.t.Errorf("%d bytes at %d: byte %d is stale or wrong", length, offset, offset+i)
			return
		}
	}
}

// racingChange returns a random change of a draft, and the contents that the draft has from before it to after it.
func racingChange(m *draftModel, other *client.Draft) (change func() error, contents [][]byte) {
	contents = [][]byte{m.content}
	m.content = slices.Clone(m.content)
	size := len(m.content)
	offset, data := m.IntN(size), m.bytes(1+m.upTo(3*m.chunk))
	put := func(offset int, data []byte) {
		m.resize(max(len(m.content), offset+len(data)))
		copy(m.content[offset:], data)
	}
	write := func(d *client.Draft, offset int, data []byte) error {
		_, err := d.WriteAt(data, int64(offset))
		return err
	}
	merge := func(d *client.Draft) error { return d.Merge(client.Attributes{}) }
	switch dice := m.IntN(20); {
	case dice < 6:
		put(offset, data)
		change = func() error { return write(m.d, offset, data) }
	case dice < 10:
		put(offset, data)
		change = func() error { return errors.Join(write(m.d, offset, data), merge(m.d)) }
	case dice < 12:
		put(size, data)
		change = func() error {
			_, err := m.d.Append(data)
			return err
		}
	case dice < 13:
		m.resize(max(size/2, size-len(data)))
		change = func() error { return m.d.Truncate(int64(len(m.content))) }
	case dice < 14:
		clear(m.content[offset:min(size, offset+len(data))])
		change = func() error { return m.d.Punch(int64(offset), int64(len(data))) }
	case dice < 15:
		from := m.IntN(size)
		data = slices.Clone(m.content[from:min(size, from+len(data))])
		put(offset, data)
		change = func() error {
			_, err := m.d.Clone(m.d, int64(from), int64(offset), int64(len(data)))
			return err
		}
	case dice < 17: // the draft is told of another writer
		put(offset, data)
		change = func() error {
			return errors.Join(merge(m.d), write(other, offset, data), merge(other), m.d.Buffer().Follow(other.Buffer().Entry()))
		}
	case dice < 19: // its own commit meets one
		put(offset, data)
		change = func() error {
			return errors.Join(merge(m.d), write(other, offset, data), merge(other), write(m.d, offset, data[:1]), merge(m.d))
		}
	default: // compaction replaces chunks that it knows
		change = func() error {
			err := merge(m.d)
			time.Sleep(15 * time.Second)
			return err
		}
	}
	return change, append(contents, m.content)
}

func TestReadersBesideChangesAgainstModel(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		seed := cmp.Or(*draftSeed, rand.Uint64())
		t.Logf("to repeat: -draft-seed=%d", seed)
		cluster, c := inproc.Run(t, 1, 1, compactSoon, func(config *inproc.Config) { config.Open = true })
		m := &draftModel{Rand: rand.New(rand.NewPCG(seed, 0)), t: t, c: c, name: "f", chunk: 1 << 10, shared: true}
		m.content = m.bytes(100 * m.chunk)
		store(t, c, m.name, m.content, client.UploadOptions{ChunkSize: int64(m.chunk), Replication: new(1)})
		scratch := client.NewScratch(t.TempDir(), 1<<30, 4)
		m.d = sharedDraft(t, c, m.name, scratch)
		other := sharedDraft(t, c, m.name, scratch)
		var served atomic.Int64
		var readers []*racingReader
		for _, reader := range slices.Repeat([]*writebuffer.Reader{m.d.Buffer().NewReader(), m.d.Buffer().NewReader()}, 2) {
			readers = append(readers, &racingReader{Rand: rand.New(rand.NewPCG(seed, m.Uint64())), t: t, reader: reader, served: &served})
		}
		const rounds, readsEach = 60, 6
		for round := 0; round < rounds && !t.Failed(); round++ {
			for _, node := range []string{"nn1", "dn1"} {
				cluster.Delay("client", node, time.Duration(m.IntN(3))*time.Millisecond)
			}
			change, contents := racingChange(m, other)
			var returned atomic.Bool
			var running sync.WaitGroup
			for _, r := range readers {
				running.Go(func() {
					for range readsEach {
						if time.Sleep(time.Duration(r.IntN(3)) * time.Millisecond); returned.Load() {
							r.read(contents[1:])
						} else {
							r.read(contents)
						}
					}
				})
			}
			time.Sleep(time.Duration(m.IntN(5)) * time.Millisecond)
			err := change()
			returned.Store(true)
			running.Wait()
			succeeds(t, err)
			m.read(m.IntN(len(m.content)), 2*m.chunk)
		}
		m.read(0, len(m.content)+1)
		m.commit()
		if all := int64(rounds * readsEach * len(readers)); served.Load() < all/2 {
			t.Errorf("only %d of %d reads did not need the draft", served.Load(), all)
		}
	})
}

func TestATransactionCostsTheSameInALargeFile(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cluster, _ := inproc.Run(t, 1, 1)
		c, meter := metered(t, cluster)
		cost := func(name string, pages int) int64 {
			content, random := inproc.Content(pages*page, 1), rand.New(rand.NewPCG(1, 1))
			store(t, c, name, content, client.UploadOptions{ChunkSize: page, Replication: new(1)})
			d := sharedDraft(t, c, name, client.NewScratch(t.TempDir(), 1<<30, 1))
			transact := func() {
				for range 8 {
					wantAt(t, d, content, random.IntN(pages)*page, page)
				}
				overwrite(t, d, content, random.IntN(pages)*page)
				succeeds(t, d.Merge(client.Attributes{}))
			}
			if first := meter.During(func() { wantAt(t, d, content, pages/2*page, page) }); first > 32<<10 {
				t.Errorf("the first read of %s moves %d bytes", name, first)
			}
			for range 5 {
				transact()
			}
			return meter.During(func() {
				for range 10 {
					transact()
				}
			}) / 10
		}
		if small, large := cost("small", 16), cost("large", 512); large > small*5/4 || small > 9*2*page {
			t.Errorf("8 reads and a commit move %d bytes in a file of 16 chunks, and %d in one of 512", small, large)
		}
	})
}

// readerAt binds a reader to a test.
type readerAt struct {
	t *testing.T
	*writebuffer.Reader
}

func (r readerAt) ReadAt(p []byte, offset int64) (int, error) {
	return r.Reader.ReadAt(r.t.Context(), p, offset)
}

// flipByte changes less than a chunk, which stays in the write buffer until the commit.
func flipByte(t *testing.T, d *client.Draft, content []byte, offset int) {
	t.Helper()
	content[offset]++
	_, err := d.WriteAt(content[offset:offset+1], int64(offset))
	succeeds(t, err)
}

func TestReadsWaitForNoCommitAndNoOtherRead(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 2)
		content := inproc.Content(32*page, 1)
		store(t, c, "f", content, client.UploadOptions{ChunkSize: page, Replication: new(1)})
		layout, err := c.Layout(t.Context(), "f")
		succeeds(t, err)
		on := func(node string) int {
			return page * (2 + slices.IndexFunc(layout.Chunks[2:], func(c client.Chunk) bool { return c.Locations[0].ID == node }))
		}
		reachable, cutOff := "dn1", "dn2" // the edited chunk stays reachable, wherever it was placed
		if layout.Chunks[0].Locations[0].ID == cutOff {
			reachable, cutOff = cutOff, reachable
		}
		d := sharedDraft(t, c, "f", client.NewScratch(t.TempDir(), 1<<30, 1))
		r := readerAt{t, d.Buffer().NewReader()}
		wantAt(t, r, content, page, page)
		flipByte(t, d, content, 9)

		cluster.Cut("client", "nn1")
		cluster.Cut("client", cutOff)
		waiting := make(chan error, 2)
		go func() { waiting <- d.Merge(client.Attributes{}) }()
		go func() {
			_, err := r.ReadAt(make([]byte, page), int64(on(cutOff)))
			waiting <- err
		}()
		time.Sleep(time.Second)
		wantAt(t, r, content, on(reachable), page)
		wantAt(t, r, content, 0, page)
		if len(waiting) > 0 {
			t.Error("the commit or the other read has not waited")
		}
		cluster.Heal()
		succeeds(t, errors.Join(<-waiting, <-waiting))
		wantAt(t, r, content, 0, len(content))
	})
}

func TestAKeptLayoutSurvivesCompactionAndReplacement(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const chunks = 70 // more than a window has
		_, c := inproc.Run(t, 1, 1, compactSoon)
		content := inproc.Content(chunks*page, 1)
		store(t, c, "f", content, client.UploadOptions{ChunkSize: page, Replication: new(1)})
		session, err := c.NewSession(t.Context(), time.Hour)
		succeeds(t, err)
		d := sharedDraft(t, c, "f", client.NewScratch(t.TempDir(), 1<<30, 1))
		root, err := c.Stat(t.Context(), "/")
		succeeds(t, err)
		pin := protocol.KeepOpenRequest{Session: session.Token, Pin: []dfs.Ref{{Dir: root.Inode, Name: "f"}}} // Draft.Pin would put compaction off
		succeeds(t, clientcore.Of(c).Call(t.Context(), protocol.KeepOpen, leader.Request{Body: pin}))
		r := readerAt{t, d.Buffer().NewReader()}
		wantAt(t, r, content, 1, page)
		flipByte(t, d, content, 9)
		succeeds(t, d.Merge(client.Attributes{}))
		collected := func() bool {
			report, err := admin.New(c).Fsck(t.Context())
			succeeds(t, err)
			return report.Orphaned == 0
		}
		virtual.Eventually(t, "the file is compacted and its old chunks are deleted", func() bool {
			now, err := c.Layout(t.Context(), "f")
			succeeds(t, err)
			return len(now.Chunks) == chunks && collected()
		})
		store(t, c, "f", []byte("other"), client.UploadOptions{Overwrite: true, Replication: new(1)})
		time.Sleep(10 * time.Second)
		wantAt(t, r, content, 0, 2*page)
		wantAt(t, r, content, 0, len(content))
	})
}

func TestADraftReaderFindsAFlippedBit(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := withFlippedBit(t, block+9)
		r := sharedDraft(t, c, "f", client.NewScratch(t.TempDir(), 1<<30, 1)).Buffer().NewReader()
		n, err := r.ReadAt(t.Context(), make([]byte, page), block)
		if n > 0 || !errors.Is(err, client.ErrCorrupt) && !errors.Is(err, client.ErrUnavailable) {
			t.Errorf("%d bytes were read: %v", n, err)
		}
		succeeds(t, c.Delete(t.Context(), "f", client.DeleteOptions{Permanent: true}))
	})
}
