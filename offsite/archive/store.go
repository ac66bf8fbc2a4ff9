package archive

import (
	"context"
	"errors"
	"time"
)

// The directories of an archive.
const (
	Packs       = "packs"
	Pages       = "pages"
	Points      = "points"
	Checkpoints = "checkpoints"
	Notes       = "damage"
)

// PartialPrefix begins the names of what a store has left of an interrupted Put.
const PartialPrefix = ".partial-"

// Object is one that a store has listed.
type Object struct {
	Dir, Name string
	Size      int64
	Stored    time.Time // by the store's own clock; zero when the writer could have chosen it
	Versions  []string  // in a store with versions: the first, which counts, then all others and the delete markers
	Cold      string    // its storage class, if it has to be thawed before it can be read
}

// ErrCold is in the error for an object that has to be thawed. That is no damage.
var ErrCold = errors.New("cold storage")

// Path is relative to the archive.
func (o Object) Path() string { return o.Dir + "/" + o.Name }

// Store holds the objects of an archive. It is safe for concurrent use.
type Store interface {
	// List returns all objects of a directory, or fails. One that was never written to is empty.
	List(ctx context.Context, dir string) ([]Object, error)
	// Get returns a range within an object. Errors: dfs.NotFound and dfs.Corrupt for damage; ErrCold.
	Get(ctx context.Context, o Object, offset, length int64) ([]byte, error)
	// Put makes an object appear whole and durable, and replaces none. Only a Locker is given
	// a time. Errors: dfs.Exists.
	Put(ctx context.Context, o Object, data []byte, lockUntil time.Time) error
	// Delete succeeds for an object that is gone. Errors: dfs.Locked.
	Delete(ctx context.Context, o Object) error
}

// Locker is a Store that may have object lock.
type Locker interface {
	// CheckLock fails unless it has.
	CheckLock(ctx context.Context) error
	// Extend makes sure that an object is locked until a time at least.
	Extend(ctx context.Context, o Object, until time.Time) error
}

// Dater is a Store whose listings may show a time that the writer has chosen.
type Dater interface {
	// Backdated tells whether that of an object is one.
	Backdated(ctx context.Context, o Object) (bool, error)
}
