package upload

import "github.com/dfs-go/dfs-go/internal/dfs"

// Bounds of what callers can keep open without storing anything. They hold from level 2 on.
// Decision 0024 says why these numbers.
const (
	// Max bounds the open uploads: half a kilobyte of memory each, and a tree
	// that is walked every few seconds.
	Max = 1 << 16
	// MaxPromised bounds the promised chunks: those that were allocated to open uploads and that no DataNode
	// holds yet. They take some hundred bytes each. So that large uploads cannot starve small ones, an upload
	// with more than FewPromised promised chunks is refused once half of the bound is used, and one with more
	// than FewestPromised once three quarters are.
	MaxPromised    = 1 << 18
	FewPromised    = 64
	FewestPromised = 4
	// MaxPromisedEach bounds those of one upload.
	MaxPromisedEach = 2 * dfs.MaxChunksPerAllocation
	// MaxPooled bounds the chunks that are reserved for small files.
	MaxPooled = 1 << 16
)

// MayAllocate checks whether count more chunks may be allocated to an upload that has own promised chunks
// already. begins says that the upload is new.
func (t *Table) MayAllocate(begins bool, own, count int) error {
	if begins && t.Uploads.Len() >= Max {
		return dfs.Errorf(dfs.OverLimit, "%d uploads are open, which is as many as can be; those that send nothing end within seconds, so try again", t.Uploads.Len())
	}
	limit := MaxPromised
	switch own += count; {
	case own > FewPromised:
		limit /= 2
	case own > FewestPromised:
		limit -= limit / 4
	}
	switch {
	case count == 0:
		return nil
	case own > MaxPromisedEach:
		return dfs.Errorf(dfs.OverLimit, "%d chunks were allocated to the upload that no DataNode has reported yet, and no more than %d can be; store some, then ask again", own-count, MaxPromisedEach)
	case t.Promised+count > limit:
		return dfs.Errorf(dfs.OverLimit, "%d chunks are allocated to uploads and not stored yet; ask for fewer at once (%d are refused last), or try again", t.Promised, FewestPromised)
	}
	return nil
}

// MayReserve tells whether count more chunks may be reserved for small files.
func (t *Table) MayReserve(count int) bool { return t.Pooled+count <= MaxPooled }

// Crowded tells whether half as many uploads are open as can be, or more, or
// half as many chunks are allocated to them that no DataNode holds.
func (t *Table) Crowded() bool {
	return t.Uploads.Len() >= Max/2 || t.Promised >= MaxPromised/2
}
