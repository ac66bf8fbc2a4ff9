//go:build linux

package mount

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// A store to a shared mapping only dirties a page of the kernel. FUSE reports neither the mapping nor the
// store, and the kernel writes the page back by itself only for msync, munmap, fsync and close, or after half a minute.

// maxParked is how many writes of mapped pages are kept in memory through an outage. More wait in the kernel.
const maxParked = 128

// writeMapped takes pages that the kernel writes back. It would drop them after an error, so a timeout is none.
func (fs *fileSystem) writeMapped(ctx context.Context, h *handle, w *pendingWrite) error {
	h.everMapped.Store(true)
	if fs.parked.Add(1) > maxParked {
		ctx = fs.ctx
	}
	err := fs.eventually(ctx, h.file, func() error {
		defer fs.parked.Add(-1)
		return fs.write(h, w)
	})
	if err == errLeftRunning {
		return nil
	}
	return err
}

// collectMapped has the kernel write the dirty pages of a file into its draft. The only way to ask for that is
// to drop all its pages. The caller has no turn.
func (fs *fileSystem) collectMapped(ctx context.Context, f *file) error {
	if !f.handles.any(func(h *handle) bool { return h.mappable }) {
		return nil
	}
	done := make(chan struct{})
	fs.running.Go(func() {
		defer close(done)
		_ = fs.kernel.InodeNotify(f.node.id, 0, 0) // it fails for a node that the kernel has forgotten
	})
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// mayBeMapped spares the cache of a database that maps nothing. It looks at the processes that have opened the
// file, and at the callers. In doubt it says yes.
func (fs *fileSystem) mayBeMapped(f *file, known mappings, callers ...uint32) bool {
	threads := callers
	for _, h := range f.handles.all() {
		if h.mappable {
			threads = append(threads, h.opener)
		}
	}
	if len(threads) == len(callers) {
		return false
	}
	inode := fs.attrIn(fs.nodes.view(f.node)).Ino
	for _, thread := range threads {
		if f.everMapped.Load() || known.mayHave(thread, inode) {
			return true
		}
	}
	return false
}

// mappings caches, by thread, the inode numbers of shared mappings; nil where they cannot be read.
type mappings map[uint32]map[uint64]bool

func (m mappings) mayHave(thread uint32, inode uint64) bool {
	if _, read := m[thread]; !read {
		m[thread] = sharedMappings(thread)
	}
	return m[thread] == nil || m[thread][inode]
}

func sharedMappings(thread uint32) map[uint64]bool {
	const permissionsField, inodeField = 1, 4
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", thread))
	if err != nil || len(text) == 0 {
		return nil
	}
	inodes := make(map[uint64]bool)
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) <= inodeField || !strings.HasSuffix(fields[permissionsField], "s") {
			continue
		}
		inode, err := strconv.ParseUint(fields[inodeField], 10, 64)
		if err != nil {
			return nil
		}
		inodes[inode] = true
	}
	return inodes
}

// commitMappings applies the commit interval to mapped pages, until the mount ends.
func (fs *fileSystem) commitMappings() {
	ticker := time.NewTicker(max(fs.config.CommitInterval, fs.config.round))
	defer ticker.Stop()
	for {
		select {
		case <-fs.ctx.Done():
			return
		case <-ticker.C:
		}
		known := make(mappings)
		for _, n := range fs.nodes.openNodes() {
			if f := fs.nodes.fileOf(n); fs.mayBeMapped(f, known) {
				_ = fs.await(nil, 0, func(ctx context.Context) error { return fs.commitMapped(ctx, f) }) // a loss is recorded
			}
		}
	}
}

func (fs *fileSystem) commitMapped(ctx context.Context, f *file) error {
	if err := fs.collectMapped(ctx, f); err != nil {
		return err
	}
	return fs.inTurn(ctx, f, func() error {
		if !f.mapped {
			return nil
		}
		return fs.commitIfOpen(f)
	})
}
