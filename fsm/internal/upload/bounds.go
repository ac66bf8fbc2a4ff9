package upload

import "github.com/dfs-go/dfs-go/internal/dfs"

// Bounds of what callers can keep open without storing anything. They hold from level 2 on.
// docs/decisions/0024-bounds-of-the-state.md explains the numbers.
const (
	// Max bounds the open uploads. Each takes half a kilobyte of memory, and all are scanned every few seconds.
	Max = 1 << 16
	// MaxPromised bounds the promised chunks: those that were allocated to open uploads and that no DataNode
	// holds yet. They take some hundred bytes each.
	MaxPromised = 1 << 18
	// FewPromised and FewestPromised keep large uploads from starving small ones. An upload with more than
	// FewPromised promised chunks is refused once half of MaxPromised is used, and an upload with more than
	// FewestPromised once three quarters are used.
	FewPromised    = 64
	FewestPromised = 4
	// MaxPromisedEach bounds the promised chunks of one upload.
	MaxPromisedEach = 2 * dfs.MaxChunksPerAllocation
	// MaxPooled bounds the chunks that are reserved for small files.
	MaxPooled = 1 << 16
)

// MayAllocate returns dfs.OverLimit unless count more chunks may be allocated to an upload. alreadyPromised is the
// number of its promised chunks so far, and begins says that the upload is new.
func (t *Table) MayAllocate(begins bool, alreadyPromised, count int) error {
	if begins && t.Uploads.Len() >= Max {
		return dfs.Errorf(dfs.OverLimit, "%d uploads are open, which is as many as can be; those that send nothing end within seconds, so try again", t.Uploads.Len())
	}
	own := alreadyPromised + count // the promised chunks of this upload after the allocation
	limit := MaxPromised           // for the promised chunks of all uploads
	switch {
	case own > FewPromised:
		limit /= 2
	case own > FewestPromised:
		limit -= limit / 4
	}
	switch {
	case count == 0:
		return nil
	case own > MaxPromisedEach:
		return dfs.Errorf(dfs.OverLimit, "%d chunks were allocated to the upload that no DataNode has reported yet, and no more than %d can be; store some, then ask again", alreadyPromised, MaxPromisedEach)
	case t.Promised+count > limit:
		return dfs.Errorf(dfs.OverLimit, "%d chunks are allocated to uploads and not stored yet; ask for fewer at once (%d are refused last), or try again", t.Promised, FewestPromised)
	}
	return nil
}

// MayReserve tells whether count more chunks may be reserved for small files.
func (t *Table) MayReserve(count int) bool { return t.Pooled+count <= MaxPooled }

// Crowded tells whether the open uploads or their promised chunks have reached half of their bound.
func (t *Table) Crowded() bool {
	return t.Uploads.Len() >= Max/2 || t.Promised >= MaxPromised/2
}
