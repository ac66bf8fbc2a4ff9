package chunkstore

import (
	"slices"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Remains returns what is left of a range of a damaged chunk, for salvage. The range begins at a block
// boundary. If there are several copies, in quarantine for example, each block comes from a copy in which its
// checksum is right. The caller must verify the data. Errors: NotFound, and those of Ready.
func (s *Store) Remains(id dfs.ChunkID, checksum dfs.Checksum, offset, length int64) (best chunkfile.Remnant, err error) {
	if err := s.Ready(); err != nil {
		return best, err
	}
	var all []chunkfile.Remnant
	for _, v := range s.volumes() {
		if !v.Responds() {
			continue
		}
		var found []chunkfile.Remnant
		err := v.NewReading("read a damaged chunk").Run(disk.HangTimeout, func(*disk.Task) error {
			found = append(v.files.Remains(id, checksum, offset, length), v.packedRemains(id, checksum, offset, length)...)
			return nil
		}, nil)
		if err == nil {
			all = append(all, found...)
		}
	}
	if len(all) == 0 {
		return best, notHeld(id)
	}
	// Start from the first copy that still has its block checksums, or else from the first copy.
	best = all[0]
	if i := slices.IndexFunc(all, func(r chunkfile.Remnant) bool { return r.Blocks != nil }); i >= 0 {
		best = all[i]
	}
	for at := int64(0); at < length; at += dfs.BlockSize {
		index := int((offset + at) / dfs.BlockSize)
		for _, r := range all {
			block := r.Data[at:min(at+dfs.BlockSize, length)]
			if index < len(best.Blocks) && dfs.ChecksumOf(block) == best.Blocks[index] {
				copy(best.Data[at:], block)
			}
		}
	}
	return best, nil
}

// packedRemains reads a range from the record of a chunk, if the volume holds one with that checksum.
func (v *volume) packedRemains(id dfs.ChunkID, checksum dfs.Checksum, offset, length int64) []chunkfile.Remnant {
	e, err := v.chunks.entry(id)
	packedHere := err == nil && e.Packed() && e.Volume == v.Index
	if !packedHere || e.CRC32C != checksum || offset >= int64(e.Size) {
		return nil
	}
	foot, data, err := v.segments.Remains(e.Record(id), e.Segment)
	if err != nil {
		return nil // like a file that cannot be opened
	}
	wanted := make([]byte, length)
	copy(wanted, data[offset:])
	return []chunkfile.Remnant{{Data: wanted, Blocks: foot.Blocks}}
}
