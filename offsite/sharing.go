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

// Origin says where the bytes of one range of a file come from: from Donor, a file that is restored already, at
// Offset in that file. If Donor is nil, they come from the archive.
type Origin struct {
	Donor   *archive.Entry
	Version uint64 // that the donor had when it was written or compared
	Offset  int64

	NewChunk bool // the range is to begin a chunk
}

// donation is the part of a blob that a donor has, and that other files can take from the donor.
type donation struct {
	file           *task
	at, skip, size int64 // its offset in the file, its offset in the blob, and its length
}

// sharing knows the donors of the blobs that several files use. It is safe for concurrent use.
type sharing struct {
	mu     sync.Mutex
	donors map[blobLocation][]donation
	// uses counts how often each blob, and each pair of neighbouring blobs, occurs in the wanted files. The key is a
	// hash; a collision only costs memory or space. What occurs only once is left out, so a count is 0 or at least 2.
	uses map[uint64]int
}

type blobLocation struct {
	pack   archive.Hash
	offset int64
}

func locationOf(r *archive.Range) blobLocation { return blobLocation{r.Pack, r.Offset} }

func (p blobLocation) hash() uint64 { return maphash.Comparable(hashSeed, p) }

// pairAt returns the key in sharing.uses for the pair of the blobs of a file's ranges i-1 and i.
func pairAt(e *archive.Entry, i int) uint64 {
	return maphash.Comparable(hashSeed, [2]blobLocation{locationOf(&e.Content[i-1]), locationOf(&e.Content[i])})
}

// findShared counts the blobs that the files in pages share. It skips damaged pages, which the restore reports.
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

// usesOf returns how often the blob of a range occurs, or 0 if it occurs only once.
func (s *sharing) usesOf(part *archive.Range) int { return s.uses[locationOf(part).hash()] }

// shareOf estimates the bytes that a file adds to a cluster, without and with compression. The size of a whole blob
// is divided equally among the files that have it in common. A file with holes is counted in full.
func (s *sharing) shareOf(e *archive.Entry) (plain, compressed int64) {
	mayShare := !e.HasHoles()
	for i := range e.Content {
		part := &e.Content[i]
		users := int64(1)
		if mayShare && part.Size == part.Bytes {
			users = max(1, int64(s.usesOf(part)))
		}
		// Assume that the range compresses as well as its blob has: from Bytes to Length.
		compressedSize := part.Size * min(part.Length, part.Bytes) / part.Bytes
		plain += part.Size / users
		compressed += compressedSize / users
	}
	return plain, compressed
}

// diverges tells whether files diverge at the boundary between the ranges i-1 and i of a file: whether the blob
// of one of the two also occurs somewhere without the other. With files AB and AC, they diverge after A.
func (s *sharing) diverges(e *archive.Entry, i int) bool {
	if i == 0 || i == len(e.Content) {
		return false
	}
	together := s.uses[pairAt(e, i)]
	return s.usesOf(&e.Content[i-1]) > together || s.usesOf(&e.Content[i]) > together
}

// donates tells whether a file may become the donor of its range i. Only a shared blob needs a donor. A current file
// does not donate a tiny range that would need a chunk of its own, because compaction would soon merge that chunk.
func (s *sharing) donates(e *archive.Entry, i int) bool {
	if s.usesOf(&e.Content[i]) == 0 {
		return false
	}
	if e.Noncurrent() || e.Content[i].Size > dfs.BlockSize {
		return true
	}
	needsOwnChunk := s.diverges(e, i) || s.diverges(e, i+1)
	return !needsOwnChunk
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
		holdsPart := func(d donation) bool { return d.skip <= part.Skip && part.Skip+part.Size <= d.skip+d.size }
		match := slices.IndexFunc(known, holdsPart)
		if match < 0 {
			if s.donates(own.entry, i) {
				s.donors[location] = append(known, donation{file: own, at: part.At, skip: part.Skip, size: part.Size})
			}
			continue
		}
		if known[match].file == own { // a file that repeats a blob cannot wait for itself
			continue
		}
		if found == nil {
			found = make([]donation, len(own.entry.Content))
		}
		found[i] = known[match]
	}
	return found
}

// writeSharing writes a file into a cluster. It waits for the file's donors, and takes what it can from them.
func (r *restore) writeSharing(ctx context.Context, e *archive.Entry, how Replacing) error {
	own := &task{entry: e, done: make(chan struct{})}
	defer close(own.done)
	donations := r.sharing.register(own)
	origins := make([]Origin, len(e.Content))
	for i, d := range donations {
		if d.file != nil && d.file.succeeded() {
			offsetInDonor := d.at + (e.Content[i].Skip - d.skip)
			origins[i] = Origin{Donor: d.file.entry, Version: d.file.version, Offset: offsetInDonor}
		}
	}
	// Begin a new chunk wherever files diverge beside a range that this file may donate.
	for i, cuts := 1, 0; i < len(origins) && cuts < maxCuts; i++ {
		if r.sharing.diverges(e, i) && (r.sharing.donates(e, i-1) || r.sharing.donates(e, i)) {
			origins[i].NewChunk = true
			cuts++
		}
	}
	read := func(ranges []archive.Range) Content { return r.content(e, ranges) }
	err := r.cluster.WriteFrom(ctx, e, Source{read, origins}, how)
	if err == nil && r.sharing.isDonor(own) {
		// The files that wait for this donor need its version. If the lookup fails, they read the archive instead.
		written, findErr := r.to.Find(ctx, e)
		if findErr == nil && written != nil {
			own.ok = true
			own.version = written.Version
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
