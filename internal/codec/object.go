package codec

import "github.com/dfs-go/dfs-go/internal/dfs"

// maxWord bounds, in bytes, a mode of retention or a state of versioning.
const maxWord = 16

// Key is a valid key of an object.
func (x *Coder) Key(v *string) {
	Text(x, v, dfs.MaxKeyLength)
	if x.reads && *v == "" {
		x.Fail()
	}
}

// VersionID is a dfs.VersionID.
func (x *Coder) VersionID(v *dfs.VersionID) { x.Uint((*uint64)(v)) }

// Retention is a valid dfs.Retention.
func (x *Coder) Retention(v *dfs.Retention) {
	Text(x, &v.Mode, maxWord)
	x.Int(&v.Until)
	if x.reads && v.Check() != nil {
		x.Fail()
	}
}

// ObjectLock is a valid dfs.ObjectLock.
func (x *Coder) ObjectLock(v *dfs.ObjectLock) {
	x.Retention(&v.Retention)
	x.Bool(&v.Hold)
}

// ObjectMatch is a dfs.ObjectMatch.
func (x *Coder) ObjectMatch(v *dfs.ObjectMatch) {
	Text(x, &v.ETag, dfs.MaxETagLength)
	Optional(x, &v.Size, (*Coder).Int)
	Optional(x, &v.MTime, (*Coder).Int)
	x.Uint(&v.Version)
}

// BucketConfig is a valid dfs.BucketConfig.
func (x *Coder) BucketConfig(v *dfs.BucketConfig) {
	Text(x, &v.Versioning, maxWord)
	x.Bool(&v.ObjectLock)
	Text(x, &v.Default.Mode, maxWord)
	x.Small(&v.Default.Days)
	x.Small(&v.Default.Years)
	if x.reads && v.Check() != nil {
		x.Fail()
	}
}

func (x *Coder) objectConditions(v *dfs.ObjectConditions) {
	x.Key(&v.Key)
	x.ObjectMatch(&v.Match)
	x.ObjectLock(&v.Lock)
}
