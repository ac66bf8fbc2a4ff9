package client_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func sharedDraft(t *testing.T, c *client.Client, name string, scratch *client.Scratch) *client.Draft {
	t.Helper()
	entry, err := c.Stat(t.Context(), name)
	succeeds(t, err)
	d, err := c.EditShared(t.Context(), entry, nil, scratch)
	succeeds(t, err)
	t.Cleanup(d.Close)
	return d
}

// sharedStep is step with what only a shared draft can do.
func (m *draftModel) sharedStep() {
	size := len(m.content)
	offset, length := m.upTo(size+100), m.upTo(2*m.chunk)
	switch m.IntN(12) {
	case 0:
		data := m.bytes(1 + length)
		_, err := m.d.Append(data)
		succeeds(m.t, err)
		m.content = append(m.content, data...)
	case 1:
		succeeds(m.t, m.d.Punch(int64(offset), int64(length)))
		clear(m.content[min(offset, size):min(offset+length, size)])
	case 2:
		from := m.upTo(size)
		data := slices.Clone(m.content[from:min(from+length, size)])
		if n, err := m.d.Clone(m.d, int64(from), int64(offset), int64(length)); err != nil || n != int64(len(data)) {
			m.t.Fatalf("%d of %d bytes are cloned: %v", n, len(data), err)
		}
		if len(data) > 0 {
			m.resize(max(size, offset+len(data)))
			copy(m.content[offset:], data)
		}
	case 3:
		succeeds(m.t, m.d.Grow(int64(offset)))
		m.resize(max(size, offset))
	case 4: // what is said to be a hole has only zeros
		hole, err := m.d.SeekHole(int64(offset))
		data, errData := m.d.SeekData(hole)
		if errData == io.EOF {
			data, errData = int64(size), nil
		}
		if (err == io.EOF) != (offset >= size) || errData != nil || err == nil && bytes.Count(m.content[hole:data], []byte{0}) != int(data-hole) {
			m.t.Fatalf("from %d on the hole is from %d to %d: %v, %v", offset, hole, data, err, errData)
		}
	case 5: // more extents than a window has
		for range 40 {
			m.write(m.IntN(size+1), m.bytes(1+m.IntN(9)))
		}
	default:
		m.step()
	}
}

func TestSharedDraftAgainstModel(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		seed := cmp.Or(*draftSeed, rand.Uint64())
		t.Logf("to repeat: -draft-seed=%d", seed)
		c := draftCluster(t)
		session, err := c.NewSession(t.Context(), time.Hour)
		succeeds(t, err)
		for _, chunk := range []int{10_000, 100_000} {
			for _, streams := range []int{0, 2} {
				name := fmt.Sprintf("chunk%d-streams%d", chunk, streams)
				t.Log(name)
				m := &draftModel{Rand: rand.New(rand.NewPCG(seed, uint64(chunk+streams))), t: t, c: c, name: name, chunk: chunk, shared: true}
				m.content = m.bytes(m.upTo(4 * chunk))
				store(t, c, name, m.content, client.UploadOptions{ChunkSize: int64(chunk)})
				scratch := client.NewScratch(t.TempDir(), 1<<30, streams)
				m.d = sharedDraft(t, c, name, scratch)
				succeeds(t, m.d.Pin(session))
				for range 150 {
					m.sharedStep()
				}
				m.read(0, len(m.content)+1)
				if m.commit(); m.d.Foreign() {
					t.Error("it has met a writer that is not there")
				}
				if sum, err := c.CRC32C(t.Context(), m.name); err != nil || sum != uint32(dfs.ChecksumOf(m.content)) {
					t.Errorf("the checksum is %x, %v", sum, err)
				}

				// A draft with a condition, and the other edits, go on from the extents.
				merged, err := c.Stat(t.Context(), m.name)
				succeeds(t, err)
				m.d, err = c.Edit(t.Context(), merged, nil, scratch)
				succeeds(t, errors.Join(err, m.d.Pin(session)))
				defer m.d.Close()
				for m.shared = false; m.IntN(30) > 0; {
					m.step()
				}
				m.commit()
				_, err = c.Append(t.Context(), m.name, bytes.NewReader([]byte("end")), client.UploadOptions{})
				succeeds(t, err)
				_, err = c.Splice(t.Context(), m.name, 0, 0, bytes.NewReader([]byte("begin")))
				succeeds(t, err)
				inproc.Expect(t, c, m.name, slices.Concat([]byte("begin"), m.content, []byte("end")))
			}
		}
	})
}

func TestSharedDraftsMerge(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c, scratch := draftCluster(t), client.NewScratch(t.TempDir(), 1<<20, 1)
		store(t, c, "f", []byte("0123456789"), client.UploadOptions{})
		a, b := sharedDraft(t, c, "f", scratch), sharedDraft(t, c, "f", scratch)
		do := func(_ int, err error) { t.Helper(); succeeds(t, err) }
		merge := func(want string) {
			t.Helper()
			succeeds(t, errors.Join(a.Merge(client.Attributes{}), b.Merge(client.Attributes{})))
			inproc.Expect(t, c, "f", []byte(want))
		}
		do(a.WriteAt([]byte("aaa"), 1))
		do(b.WriteAt([]byte("bbb"), 3))
		merge("0aabbb6789")
		if a.Foreign() || !b.Foreign() || b.Foreign() {
			t.Error("only the second has met another writer, and says so once")
		}
		do(a.Append([]byte("A")))
		do(b.Append([]byte("B")))
		do(a.Append([]byte("A")))
		merge("0aabbb6789AAB")

		do(a.WriteAt([]byte("!"), 0))
		succeeds(t, a.Buffer().Follow(b.Buffer().Entry()))
		got := make([]byte, 20)
		if n, err := a.ReadAt(got, 0); string(got[:n]) != "!aabbb6789AAB" || err != io.EOF || !a.Foreign() {
			t.Errorf("it reads %q, %v", got[:n], err)
		}

		session, err := c.NewSession(t.Context(), time.Hour)
		succeeds(t, err)
		a.Buffer().Fence(session.Token)
		succeeds(t, c.Release(t.Context(), session.Token))
		if err := a.Merge(client.Attributes{}); !errors.Is(err, client.ErrConflict) {
			t.Errorf("a write under a session that is over: %v", err)
		}
		inproc.Expect(t, c, "f", []byte("0aabbb6789AAB"))
	})
}

func TestTruncateToTheSizeLastSeen(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c, scratch := draftCluster(t), client.NewScratch(t.TempDir(), 1<<20, 1)
		store(t, c, "f", nil, client.UploadOptions{})
		a, b := sharedDraft(t, c, "f", scratch), sharedDraft(t, c, "f", scratch)
		add := func(text string) {
			_, err := b.Append([]byte(text))
			succeeds(t, errors.Join(err, b.Merge(client.Attributes{})))
		}
		add("before")
		succeeds(t, a.Truncate(0))
		add("after")
		succeeds(t, a.Merge(client.Attributes{}))
		inproc.Expect(t, c, "f", []byte("after"))
	})
}

func TestDeletedFileIsWrittenAndLinked(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := draftCluster(t)
		session, err := c.NewSession(t.Context(), time.Hour)
		succeeds(t, err)
		store(t, c, "tmp", nil, client.UploadOptions{})
		d := sharedDraft(t, c, "tmp", client.NewScratch(t.TempDir(), 1<<20, 1))
		succeeds(t, errors.Join(d.Pin(session), c.Delete(t.Context(), "tmp", client.DeleteOptions{Permanent: true})))
		const hole, size = 1 << 30, 100 << 10
		_, err = d.WriteAt(bytes.Repeat([]byte("x"), size), hole)
		succeeds(t, errors.Join(err, d.Merge(client.Attributes{})))
		succeeds(t, errors.Join(c.Link(t.Context(), "tmp", "one", client.LinkOptions{Inode: d.Buffer().Entry().Inode}), c.Link(t.Context(), "one", "two", client.LinkOptions{})))
		f, err := c.Open(t.Context(), "two")
		succeeds(t, err)
		defer f.Close()
		stat, err := c.Stat(t.Context(), "one")
		succeeds(t, err)
		for _, e := range []client.Entry{f.Entry(), stat} {
			if e.Links != 2 || e.Holes != hole || e.Inode != d.Buffer().Entry().Inode || !slices.Equal(f.Data(), []client.Range{{Offset: hole, Length: size}}) {
				t.Errorf("%+v has its data in %v", e, f.Data())
			}
		}
	})
}
