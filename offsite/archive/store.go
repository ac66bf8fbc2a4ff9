package archive

import (
	"context"
	"errors"
	"time"
)

// The directories of an archive.
const (
	Packs       = "packs"       // file data, as compressed blobs
	Pages       = "pages"       // sorted lists of files and directories, which refer to packs
	Points      = "points"      // restore points, each a list of pages
	Checkpoints = "checkpoints" // the blobs that an unfinished run has stored, for the next run to reuse
	Notes       = "damage"      // notes that name the packs that were found damaged
)

// PartialPrefix begins the name of a temporary object that an interrupted Put has left behind.
const PartialPrefix = ".partial-"

// Object describes a stored object, as Store.List returns it.
type Object struct {
	Dir, Name string
	Size      int64
	Stored    time.Time // by the store's own clock; zero when the writer could have chosen it
	// Versions has the object's version IDs, in a store with versioning. Versions[0] is the oldest version, and
	// is the one that is read, so that a later overwrite or delete marker cannot hide the object. The IDs of
	// all other versions and delete markers follow.
	Versions []string
	Cold     string // the storage class, if the object must be thawed before a read; otherwise ""
}

// ErrCold is wrapped in the error for an object in cold storage, which must be thawed first. It is not damage.
var ErrCold = errors.New("cold storage")

// Path returns the object's path relative to the archive.
func (o Object) Path() string { return o.Dir + "/" + o.Name }

// Store holds the objects of an archive. It is safe for concurrent use.
type Store interface {
	// List returns all objects of a directory, or fails. A directory that was never written to is empty.
	List(ctx context.Context, dir string) ([]Object, error)
	// Get returns a range within an object. Errors: dfs.NotFound and dfs.Corrupt for damage; ErrCold.
	Get(ctx context.Context, o Object, offset, length int64) ([]byte, error)
	// Put stores an object atomically and durably, and never replaces an existing object. lockUntil is zero unless
	// the store is a Locker. Errors: dfs.Exists.
	Put(ctx context.Context, o Object, data []byte, lockUntil time.Time) error
	// Delete removes an object. It succeeds if the object is already gone. Errors: dfs.Locked.
	Delete(ctx context.Context, o Object) error
}

// Locker is a Store that may support object lock, which forbids deleting an object until a given time.
type Locker interface {
	// CheckLock returns an error unless object lock is enabled in the store.
	CheckLock(ctx context.Context) error
	// Extend makes sure that an object is locked at least until the given time.
	Extend(ctx context.Context, o Object, until time.Time) error
}

// Dater is a Store in which a writer can choose the time that listings show for an object.
type Dater interface {
	// Backdated tells whether the writer has chosen the object's Stored time, which then cannot be trusted.
	Backdated(ctx context.Context, o Object) (bool, error)
}
