package offsite

import (
	"context"
	"hash/maphash"
	"iter"
	"slices"
	"sync"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// This file serves a restore into a cluster.
// Versions and copies share chunks in their cluster, and so blobs in the archive. Restored one by
// one they would take many times the space. So the first file to be written with a blob becomes its
// donor, and later ones take those bytes from it. Only whole chunks can be shared, so the donor gets
// a chunk boundary wherever the blobs of other files diverge from its own.

// maxCuts bounds those boundaries in one file, far below the chunks that a file may have.
const maxCuts = 1 << 14

// Origin says that a range of a file has the bytes of a restored file from Offset on. Without a
// Donor they have to come from the archive.
type Origin struct {
	Donor   *archive.Entry
	Version uint64 // that the donor had when it was written or compared
	Offset  int64

	NewChunk bool // the range is to begin a chunk
}

// donation is the part of a blob that a file has.
type donation struct {
	file           *task
	at, skip, size int64 // its offset in the file, its offset in the blob, and its length
}

// sharing knows the donors of the blobs that several files use. It is safe for concurrent use.
type sharing struct {
	mu     sync.Mutex
	donors map[blobLocation][]donation
	// uses counts, by hash, the blobs and the pairs of neighbouring blobs that occur more than once.
	// A collision only costs memory or space.
	uses map[uint64]int
}

type blobLocation struct {
	pack   archive.Hash
	offset int64
}

func locationOf(r *archive.Range) blobLocation { return blobLocation{r.Pack, r.Offset} }

func (p blobLocation) hash() uint64 { return maphash.Comparable(pathSeed, p) }

// pairAt returns the hash of a file's range together with the one before it.
func pairAt(e *archive.Entry, i int) uint64 {
	return maphash.Comparable(pathSeed, [2]blobLocation{locationOf(&e.Content[i-1]), locationOf(&e.Content[i])})
}

// findShared looks at all pages, and leaves their damage to the restore.
func findShared(pages iter.Seq2[*archive.Page, error]) (*sharing, error) {
	var all []uint64
	for page, err := range pages {
		if err != nil {
			return nil, err
		}
		for _, e := range page.Entries {
			for i := range e.Content {
				all = append(all, locationOf(&e.Content[i]).hash())
				if i > 0 {
					all = append(all, pairAt(&e, i))
				}
			}
		}
	}
	slices.Sort(all)
	s := &sharing{donors: make(map[blobLocation][]donation), uses: make(map[uint64]int)}
	for i := 1; i < len(all); i++ {
		if all[i] == all[i-1] {
			s.uses[all[i]] = max(1, s.uses[all[i]]) + 1 // the first repeat makes two
		}
	}
	return s, nil
}

// shareOf returns the bytes that a file adds to a cluster, as they are and compressed. Files that have a
// blob in common get equal shares of it.
func (s *sharing) shareOf(e *archive.Entry) (plain, compressed int64) {
	mayShare := !e.HasHoles()
	for i := range e.Content {
		part := &e.Content[i]
		users := int64(1)
		if mayShare && part.Size == part.Bytes {
			users = max(1, int64(s.uses[locationOf(part).hash()]))
		}
		plain += part.Size / users
		compressed += part.Size * min(part.Length, part.Bytes) / part.Bytes / users
	}
	return plain, compressed
}

// partsWays tells whether files diverge at the boundary between the ranges i-1 and i of a file: whether the blob
// of one of the two also occurs somewhere without the other. With files AB and AC, they diverge after A.
func (s *sharing) partsWays(e *archive.Entry, i int) bool {
	if i == 0 || i == len(e.Content) {
		return false
	}
	together := s.uses[pairAt(e, i)]
	return s.uses[locationOf(&e.Content[i-1]).hash()] > together || s.uses[locationOf(&e.Content[i]).hash()] > together
}

// donates tells whether a file becomes the donor of its range i, which must be shared. A current file does not
// donate a tiny range that would need a chunk of its own, because compaction would soon merge that chunk.
func (s *sharing) donates(e *archive.Entry, i int) bool {
	if s.uses[locationOf(&e.Content[i]).hash()] == 0 {
		return false
	}
	return e.Noncurrent() || e.Content[i].Size > dfs.BlockSize || !s.partsWays(e, i) && !s.partsWays(e, i+1)
}

// register returns the donation for each range of a file, or nil if no range has a donor. It makes the file the
// donor of the ranges without one. A file only gets donors that registered before it, so waiting cannot deadlock.
func (s *sharing) register(own *task) []donation {
	s.mu.Lock()
	defer s.mu.Unlock()
	var found []donation
	for i := range own.entry.Content {
		part := &own.entry.Content[i]
		location := locationOf(part)
		known := s.donors[location]
		at := slices.IndexFunc(known, func(d donation) bool { return d.skip <= part.Skip && part.Skip+part.Size <= d.skip+d.size })
		if at < 0 && s.donates(own.entry, i) {
			s.donors[location] = append(known, donation{own, part.At, part.Skip, part.Size})
		} else if at >= 0 && known[at].file != own {
			if found == nil {
				found = make([]donation, len(own.entry.Content))
			}
			found[i] = known[at]
		}
	}
	return found
}

// writeSharing writes a file into a cluster, once its donors are there.
func (r *restore) writeSharing(ctx context.Context, e *archive.Entry, how Replacing) error {
	own := &task{entry: e, done: make(chan struct{})}
	defer close(own.done)
	donations := r.sharing.register(own)
	origins := make([]Origin, len(e.Content))
	for i, d := range donations {
		if d.file != nil && d.file.succeeded() {
			origins[i] = Origin{Donor: d.file.entry, Version: d.file.version, Offset: d.at + e.Content[i].Skip - d.skip}
		}
	}
	for i, cuts := 1, 0; i < len(origins) && cuts < maxCuts; i++ {
		if r.sharing.partsWays(e, i) && (r.sharing.donates(e, i-1) || r.sharing.donates(e, i)) {
			origins[i].NewChunk = true
			cuts++
		}
	}
	read := func(ranges []archive.Range) Content { return r.content(e, ranges) }
	err := r.cluster.WriteFrom(ctx, e, Source{read, origins}, how)
	if err == nil && r.sharing.isDonor(own) {
		there, unknown := r.to.Find(ctx, e) // without it, the others read the archive
		if own.ok = unknown == nil && there != nil; own.ok {
			own.version = there.Version
		}
	}
	return err
}

func (s *sharing) isDonor(own *task) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(own.entry.Content, func(part archive.Range) bool {
		return slices.ContainsFunc(s.donors[locationOf(&part)], func(d donation) bool { return d.file == own })
	})
}

// offer makes a file that an earlier restore has written a donor.
func (s *sharing) offer(e *archive.Entry, version uint64) {
	own := &task{entry: e, done: make(chan struct{}), ok: true, version: version}
	close(own.done)
	s.register(own)
}

// Source is where the bytes of a file come from.
type Source struct {
	Read    func([]archive.Range) Content // reads some of its ranges from the archive
	Origins []Origin                      // of each of its ranges, or empty
}
