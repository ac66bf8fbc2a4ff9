//go:build linux

package attack

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	honestWorkers  = 4
	honestFiles    = 12                    // of each worker
	honestDirs     = 300                   // of each worker at the start: their listing takes as much memory as an attacker's
	honestSize     = 16 << 10              // bytes of a small file at most
	honestPause    = 15 * time.Millisecond // between two calls: the machine has other work
	movedSize      = 16 << 20
	movePause      = 2 * time.Second
	requestTimeout = 45 * time.Second // a call that takes longer has failed
)

// deed is one call of an honest client.
type deed struct {
	what  string
	began time.Time
	took  time.Duration
	err   error
}

// diary is what honest clients have done and seen. It is shared by all of them.
type diary struct {
	mu    sync.Mutex
	deeds []deed
	moves []deed          // of 16 MiB each way
	seen  map[string]bool // states of the real DataNodes, as "dn1 is suspect"
}

func (d *diary) record(moved bool, done deed) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if moved {
		d.moves = append(d.moves, done)
		return
	}
	d.deeds = append(d.deeds, done)
}

// since returns what was begun between two moments, the quickest first.
func since(deeds []deed, from, to time.Time) []deed {
	var chosen []deed
	for _, d := range deeds {
		if !d.began.Before(from) && d.began.Before(to) {
			chosen = append(chosen, d)
		}
	}
	slices.SortFunc(chosen, func(a, b deed) int { return cmp.Compare(a.took, b.took) })
	return chosen
}

func quantile(sorted []deed, share float64) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[int(share*float64(len(sorted)-1))].took.Round(time.Millisecond)
}

// failures describes the first few of the deeds that failed.
func failures(deeds []deed) string {
	var text []string
	failed := 0
	for _, d := range deeds {
		if d.err == nil {
			continue
		}
		if failed++; failed <= 3 {
			text = append(text, fmt.Sprintf("%s after %s: %v", d.what, d.took.Round(time.Millisecond), d.err))
		}
	}
	if failed == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d calls failed: %s", failed, len(deeds), strings.Join(text, "; "))
}

// honest is one client of good will. It has files of its own, and so knows what
// each call must answer.
type honest struct {
	c      *client.Client
	diary  *diary
	random *rand.Rand
	dir    string
	files  map[string][]byte // by name
	names  []string          // of files, in the order in which they were made
	made   int               // directories
}

// newHonest makes clients and their directories.
func newHonest(t *testing.T, f *field) []*honest {
	t.Helper()
	var all []*honest
	for i := range honestWorkers + 1 {
		h := &honest{
			c: f.bed.Client(), diary: &f.diary, dir: fmt.Sprintf("/honest-%d", i), files: make(map[string][]byte),
			random: rand.New(rand.NewPCG(f.random.Uint64(), uint64(i))),
		}
		if err := h.c.MkdirAll(t.Context(), h.dir); err != nil {
			t.Fatal(err)
		}
		for h.made < honestDirs && i > 0 {
			if err := h.mkdir(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		all = append(all, h)
	}
	return all
}

// work does one thing after the other until going ends. The last one is done to
// its end.
func (h *honest) work(going context.Context) {
	for going.Err() == nil {
		h.once()
		wait(going, honestPause)
	}
}

// move stores and reads back large files until going ends.
func (h *honest) move(going context.Context) {
	for going.Err() == nil {
		data := h.bytes(movedSize)
		if h.try("put of 16 MiB", true, func(ctx context.Context) error { return h.put(ctx, "moved", data) }) {
			h.try("get of 16 MiB", true, func(ctx context.Context) error { return h.get(ctx, "moved", data) })
		}
		wait(going, movePause)
	}
}

func (h *honest) once() {
	n := h.random.IntN(100)
	name := fmt.Sprintf("f%d", len(h.names))
	if len(h.names) > 0 && (len(h.names) == honestFiles || n%2 == 0) {
		name = h.names[h.random.IntN(len(h.names))]
	}
	known, there := h.files[name]
	switch {
	case n < 30 || !there:
		data := h.bytes(h.random.IntN(honestSize))
		if h.try("put", false, func(ctx context.Context) error { return h.put(ctx, name, data) }) {
			if h.files[name] = data; !there {
				h.names = append(h.names, name)
			}
		}
	case n < 55:
		h.try("get", false, func(ctx context.Context) error { return h.get(ctx, name, known) })
	case n < 75:
		h.try("stat", false, func(ctx context.Context) error { return h.stat(ctx, name, int64(len(known))) })
	case n < 85:
		h.try("list", false, h.list)
	case n < 93:
		h.try("mkdir", false, h.mkdir)
	default:
		h.try("nodes", false, h.nodes)
	}
}

// try does something, and notes how long it took and whether it was right.
func (h *honest) try(what string, moved bool, do func(context.Context) error) bool {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	began := time.Now()
	err := do(ctx)
	h.diary.record(moved, deed{what, began, time.Since(began), err})
	return err == nil
}

func (h *honest) bytes(size int) []byte {
	data := make([]byte, size+8)
	for i := 0; i < size; i += 8 {
		binary.LittleEndian.PutUint64(data[i:], h.random.Uint64())
	}
	return data[:size]
}

func (h *honest) put(ctx context.Context, name string, data []byte) error {
	_, err := h.c.Upload(ctx, h.dir+"/"+name, bytes.NewReader(data), client.UploadOptions{Size: int64(len(data)), Overwrite: true})
	return err
}

func (h *honest) get(ctx context.Context, name string, want []byte) error {
	var got bytes.Buffer
	if _, err := h.c.Download(ctx, h.dir+"/"+name, &got, client.DownloadOptions{}); err != nil {
		return err
	}
	if !bytes.Equal(got.Bytes(), want) {
		return fmt.Errorf("%d bytes came back, other than the %d that were stored", got.Len(), len(want))
	}
	return nil
}

func (h *honest) stat(ctx context.Context, name string, size int64) error {
	entry, err := h.c.Stat(ctx, h.dir+"/"+name)
	if err == nil && (entry.Type != protocol.TypeFile || entry.Size != size) {
		err = fmt.Errorf("%s has %d bytes; %d were stored", entry.Type, entry.Size, size)
	}
	return err
}

func (h *honest) mkdir(ctx context.Context) error {
	h.made++ // a failure ends the test
	return h.c.Mkdir(ctx, fmt.Sprintf("%s/d%d", h.dir, h.made))
}

func (h *honest) list(ctx context.Context) error {
	files, directories := 0, 0
	for entry, err := range h.c.List(ctx, h.dir) {
		switch {
		case err != nil:
			return err
		case entry.Type == protocol.TypeFile:
			files++
		default:
			directories++
		}
	}
	if files != len(h.names) || directories != h.made {
		return fmt.Errorf("%d files and %d directories are listed; %d and %d were made", files, directories, len(h.names), h.made)
	}
	return nil
}

// nodes also looks whether somebody takes a DataNode for silent.
func (h *honest) nodes(ctx context.Context) error {
	nodes, err := admin.New(h.c).Nodes(ctx)
	if err != nil {
		return err
	}
	states := make(map[string]string)
	for _, node := range nodes {
		states[string(node.ID)] = node.State
	}
	h.diary.mu.Lock()
	defer h.diary.mu.Unlock()
	for i := range dataNodes {
		if id := fmt.Sprintf("dn%d", i+1); states[id] != protocol.StateUp {
			h.diary.seen[fmt.Sprintf("%s is %q", id, states[id])] = true
		}
	}
	return nil
}
