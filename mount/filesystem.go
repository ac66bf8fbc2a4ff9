//go:build linux

package mount

import (
	"context"
	"errors"
	"os"
	"sync"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// maxStreams is how many files at once are read ahead, and how many are sent while they are written.
const maxStreams = 8

// fileSystem answers the kernel.
type fileSystem struct {
	fuse.RawFileSystem // says ENOSYS, for which the kernel has its own ways

	c       *client.Client
	ctx     context.Context // ends with the mount
	config  Config
	log     hclog.Logger
	owner   fuse.Owner // of all that names none
	scratch *client.Scratch
	mounted mounted

	mapsUncached bool // the kernel can map a file whose reads it does not cache

	// moving keeps paths true while they are used: a rename holds it for writing.
	moving sync.RWMutex

	mu       sync.Mutex // guards what follows, and most of each node
	lastID   uint64     // of nodes, handles and listings
	nodes    map[uint64]*node
	handles  map[uint64]*handle
	listings map[uint64]*listing
	retries  map[uint32]*retry // by thread
	session  client.Lease      // zero while there is none
	rights   rights            // of the key, when it was asked last
}

// newFileSystem asks the cluster until ctx ends. The result works until life ends.
func newFileSystem(ctx, life context.Context, c *client.Client, config Config) (*fileSystem, error) {
	root, err := c.Stat(ctx, config.Root)
	if err != nil {
		return nil, err
	}
	if !root.IsDir() {
		return nil, dfs.Errorf(dfs.NotDirectory, "%s is not a directory, and only a directory can be mounted", config.Root)
	}
	fs := &fileSystem{
		RawFileSystem: fuse.NewDefaultRawFileSystem(),
		c:             c,
		ctx:           life,
		config:        config,
		log:           config.Logger,
		owner:         fuse.Owner{Uid: uint32(os.Geteuid()), Gid: uint32(os.Getegid())},
		scratch:       client.NewScratch(config.SpoolDir, config.SpoolSize, maxStreams),
		lastID:        fuse.FUSE_ROOT_ID,
		nodes:         map[uint64]*node{fuse.FUSE_ROOT_ID: {id: fuse.FUSE_ROOT_ID, name: root.Path, entry: root, lookups: 1}},
		handles:       make(map[uint64]*handle),
		listings:      make(map[uint64]*listing),
		retries:       make(map[uint32]*retry),
	}
	fs.renew(ctx)
	return fs, nil
}

// status is what a program is told of an error. Where that says too little, the log has the rest.
func (fs *fileSystem) status(err error) fuse.Status {
	if err == nil {
		return fuse.OK
	}
	if errno, ok := err.(syscall.Errno); ok { // not one that a failure of the network wraps
		return fuse.Status(errno)
	}
	errno, plain := errnoOf(client.CodeOf(err))
	if !plain {
		fs.log.Warn("a file system operation failed", "told", errno, "error", err)
	}
	return fuse.Status(errno)
}

// errnoOf also tells whether the number says all there is to say.
func errnoOf(code client.Code) (errno syscall.Errno, plain bool) {
	switch code {
	case client.ErrNotFound:
		return syscall.ENOENT, true
	case client.ErrExists:
		return syscall.EEXIST, true
	case client.ErrNotEmpty:
		return syscall.ENOTEMPTY, true
	case client.ErrIsDirectory:
		return syscall.EISDIR, true
	case client.ErrNotDirectory:
		return syscall.ENOTDIR, true
	case client.ErrInvalid:
		return syscall.EINVAL, false
	case client.ErrForbidden, client.ErrUnauthenticated:
		return syscall.EACCES, false
	case client.ErrConflict, client.ErrIsSymlink:
		return syscall.ESTALE, false
	case client.ErrLocked:
		return syscall.EBUSY, false
	case client.ErrCrossDevice:
		return syscall.EXDEV, true
	case client.ErrRetained:
		return syscall.EPERM, false
	case client.ErrOverQuota:
		return syscall.EDQUOT, false
	case client.ErrNoSpace:
		return syscall.ENOSPC, false
	case client.ErrTooLarge:
		return syscall.EFBIG, false
	}
	return syscall.EIO, false
}

// missing tells whether an error says that there is nothing at a path.
func missing(err error) bool {
	return errors.Is(err, client.ErrNotFound) || errors.Is(err, client.ErrNotDirectory)
}

// unanswered tells whether an error says that the cluster cannot be asked.
func unanswered(err error) bool {
	return errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrTimeout) || errors.Is(err, client.ErrUnknownOutcome)
}
