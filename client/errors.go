package client

import (
	"io/fs"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Code says what kind of failure an error is. It is an error itself, for
// errors.Is: errors.Is(err, client.ErrNoSpace). The text of a code is that of
// the HTTP API.
type Code string

// The codes that a program may want to tell apart. Where package io/fs has an equivalent error, errors.Is matches
// that too: fs.ErrNotExist, fs.ErrExist, fs.ErrPermission and fs.ErrInvalid.
const (
	ErrInvalid         Code = "invalid"         // fix the call; do not retry
	ErrUnauthenticated Code = "unauthenticated" // there is no key, or it is not valid here
	ErrForbidden       Code = "forbidden"       // ask for the right
	ErrNotFound        Code = "not_found"       // there is no such thing
	ErrExists          Code = "exists"          // choose another name, or overwrite
	ErrNotEmpty        Code = "not_empty"       // use RemoveAll, or empty it first
	ErrIsDirectory     Code = "is_directory"    // a file was meant
	ErrNotDirectory    Code = "not_directory"   // a directory was meant
	ErrConflict        Code = "conflict"        // it changed meanwhile; look again, then decide
	ErrIsSymlink       Code = "is_symlink"      // a link is in the way that could not be followed
	ErrLocked          Code = "locked"          // wait for whoever holds the lock
	ErrFenced          Code = "fenced"          // the exclusive session of this Client has ended; make a new Client
	ErrOverQuota       Code = "over_quota"      // delete something, or ask for more
	ErrACLsDisabled    Code = "acls_disabled"   // use a policy, or change the ownership of the bucket
	ErrTooLate         Code = "too_late"        // those events are forgotten; watch from now, and list
	ErrCrossDevice     Code = "cross_device"    // that cannot be one step there; see InOneStep
	ErrRetained        Code = "retained"        // object lock protects it
	ErrNoSuchBucket    Code = "no_such_bucket"  // of a Bucket: its directory is missing
	ErrNoSuchKey       Code = "no_such_key"     // likewise: the object is missing, or deleted
	ErrNoSuchVersion   Code = "no_such_version" // likewise: that version is missing
	ErrWrongCluster    Code = "wrong_cluster"   // the addresses belong to two clusters
	ErrTooLarge        Code = "too_large"       // a file has more bytes or chunks than it may
	ErrNoSpace         Code = "no_space"        // delete something or add a DataNode
	ErrOverLimit       Code = "over_limit"      // retry later
	ErrUnavailable     Code = "unavailable"     // nothing has happened; retry later
	ErrTimeout         Code = "timeout"         // retry later
	ErrUnknownOutcome  Code = "unknown_outcome" // it may have happened; look before you retry
	ErrCorrupt         Code = "corrupt"         // every replica is damaged
	ErrInternal        Code = "internal"        // a bug or a broken machine
)

// Error returns the code.
func (c Code) Error() string { return string(c) }

// CodeOf returns the code of an error of this package, ErrInternal for one of
// another, "" for nil.
func CodeOf(err error) Code { return Code(dfs.CodeOf(err)) }

// QuotaExcess is the limit of a directory's quota that a change would exceed.
type QuotaExcess struct {
	Dir    string
	Unit   string // "bytes", "raw bytes" or "files"
	Limit  int64
	Needed int64 // the usage with the change, at least
}

// QuotaExcessOf returns the details of an ErrOverQuota. Some have none, such as those of limits on keys.
func QuotaExcessOf(err error) (QuotaExcess, bool) {
	if q := dfs.QuotaExcessOf(err); q != nil {
		return QuotaExcess(*q), true
	}
	return QuotaExcess{}, false
}

// failure wraps every error that this package returns, so that errors.Is matches its Code. It keeps the message and
// the causes of the wrapped error.
type failure struct{ error }

// resultOf wraps an error in a failure, so that errors.Is matches its Code. It returns nil and an error that is
// already wrapped as they are.
func resultOf(err error) error {
	_, wrapped := err.(*failure)
	if err == nil || wrapped {
		return err
	}
	return &failure{err}
}

// Unwrap returns the error within.
func (f *failure) Unwrap() error { return f.error }

// Is compares codes. Only the code of the outermost error counts, not those of its causes. For example, an upload
// that is known to have stored nothing does not match ErrUnknownOutcome, even if a lost response caused it to fail.
func (f *failure) Is(target error) bool {
	code := dfs.CodeOf(f.error)
	switch target {
	case fs.ErrNotExist:
		return code == dfs.NotFound || code == dfs.NoSuchBucket || code == dfs.NoSuchKey || code == dfs.NoSuchVersion
	case fs.ErrExist:
		return code == dfs.Exists
	case fs.ErrPermission:
		return code == dfs.Forbidden || code == dfs.Unauthenticated || code == dfs.Retained
	case fs.ErrInvalid:
		return code == dfs.Invalid
	}
	return target == error(Code(code))
}
