package offsite

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// incompleteChunks counts the chunks of a file that a point cannot give back whole.
func (r *rig) incompleteChunks(point *archive.Point, path string) (count int) {
	ctx := r.t.Context()
	reader := r.archive.NewReader(ctx, must(r.archive.List(ctx, archive.Packs)))
	var entry archive.Entry
	for page, err := range r.archive.ReadPages(ctx, must(r.archive.List(ctx, archive.Pages)), point.Pages) {
		for _, e := range must(page, err).Entries {
			if e.Path == path {
				entry = e
			}
		}
	}
	seen := make(map[archive.Chunk]bool)
	for _, x := range r.nodes[path].extents {
		if seen[x.Chunk] {
			continue
		}
		seen[x.Chunk] = true
		c := newLostChunk(protocol.LostChunk{
			ID: x.Chunk.ID, Size: int64(x.Chunk.Size), Content: dfs.Content{Length: x.Chunk.Size, Checksum: x.Chunk.CRC32C},
		})
		newFinder([]*lostChunk{c}).look(&entry, "", true)
		if !bytes.Equal(must(c.rebuild(reader.Read)), r.chunks[x.Chunk.ID]) {
			count++
		}
	}
	return count
}

func TestAPointHasTheWholeChunksOfAnEditedFile(t *testing.T) {
	bothWays(t, func(t *testing.T, r *rig) {
		r.write("table", 3*testChunk)
		r.patch("table")
		r.run()
		n := r.nodes["table"]
		n.extents, n.Version = n.extents[2:], r.id() // the blob of its first extent is unused from now on
		r.set("table", n)
		point := r.run()
		if r.read.Load() != 0 {
			t.Errorf("%d bytes are read again", r.read.Load())
		}
		r.store.now = r.store.now.Add(100 * day)
		must(r.prune(PruneOptions{MaxDelete: 100}))
		if count := r.incompleteChunks(point, "table"); count > 0 {
			t.Errorf("%d chunks are incomplete", count)
		}
		if again := r.run(); again.Pages[0] != point.Pages[0] {
			t.Error("an unchanged file has another line")
		}
		r.expect("", r.picture())
	})
}

// The first point is like one of 0.10.0.
func TestARunSendsOnlyTheUnusedPartsThatTheArchiveLacks(t *testing.T) {
	r := newRig(t)
	said := r.warnings()
	r.write("table", 3*testChunk)
	r.patch("table")
	r.tree.before = failEvery("read unused", "")
	point := r.run()
	if r.incompleteChunks(point, "table") != 2 || point.Omitted > 0 || !strings.Contains(said(), "left to the next run") {
		t.Fatalf("the point is %+v, after: %s", point, said())
	}
	r.expect("", r.picture())

	r.tree.before = nil
	old := r.store.in(archive.Packs)
	if point = r.run(); r.incompleteChunks(point, "table") > 0 || r.read.Load() != 150 {
		t.Errorf("%d bytes were read for 150 unused ones", r.read.Load())
	}
	r.store.now = r.store.now.Add(100 * day)
	must(r.prune(PruneOptions{MaxDelete: 100}))
	if r.incompleteChunks(point, "table") > 0 {
		t.Error("a prune has deleted the pack of the unused parts")
	}

	for _, pack := range r.store.in(archive.Packs) { // as a prune of 0.10.0 does
		if pack != old[0] {
			delete(r.store.objects, pack)
		}
	}
	r.expect("", r.picture())
	if found := r.verify(VerifyOptions{}); len(found) != 1 {
		t.Errorf("verify finds %+v", found)
	}
	if r.incompleteChunks(r.run(), "table") > 0 {
		t.Error("the next run does not send them again")
	}
	for _, readData := range []bool{false, true} {
		if found := r.verify(VerifyOptions{ReadData: readData}); len(found) > 0 {
			t.Errorf("after that run, verify finds %+v", found)
		}
	}
	delete(r.store.objects, old[0])
	r.run()
	if len(r.verify(VerifyOptions{})) == 0 {
		t.Error("verify passes over a pack that the files of earlier points need")
	}
}

func TestAFileWithDataInAHoleIsNotAlreadyThere(t *testing.T) {
	for name, at := range map[string]int64{"a file that is one hole": 10, "a hole at the end": 4000} {
		t.Run(name, func(t *testing.T) {
			r, dir := newRig(t), t.TempDir()
			r.write("image", int(at)/1000*500)
			r.patch("image")
			r.run()
			must(r.restore(dir, RestoreOptions{}))
			if again := must(r.restore(dir, RestoreOptions{})); again.Present != 1 {
				t.Fatalf("the same file: %+v", again)
			}
			file := must(os.OpenFile(filepath.Join(dir, "image"), os.O_WRONLY, 0))
			defer file.Close()
			must(file.WriteAt([]byte{1}, at))
			if err := os.Chtimes(file.Name(), epoch, r.nodes["image"].MTime); err != nil {
				t.Fatal(err)
			}
			_, err := r.restore(dir, RestoreOptions{})
			expectError(t, err, "something else is in its place")
		})
	}
}
