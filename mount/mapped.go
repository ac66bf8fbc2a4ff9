//go:build linux

package mount

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/mount/internal/openfile"
)

// A store to a shared mapping only dirties a page of the kernel. FUSE reports neither the mapping nor the
// store, and the kernel writes the page back by itself only for msync, munmap, fsync and close, or after half a minute.
// So a page may be as old as file.cleanAt when it arrives, and its commit is late by that time.

// collectMapped has the kernel write the dirty pages of a file into its write buffer. The only way to ask for that
// is to drop all its pages. The caller must not hold the file's lock.
func (fs *fileSystem) collectMapped(ctx context.Context, n *node) error {
	return fs.nodes.FileOf(n).collect(ctx, fs, allPages)
}

// collect is collectMapped for some pages.
func (f *file) collect(ctx context.Context, fs *fileSystem, pages pageRange) error {
	if !f.AnyHandle(func(h *openfile.Handle) bool { return h.Mappable }) {
		return nil
	}
	f.collected.Store(true) // Read then waits through an outage, and does not cause SIGBUS
	done := make(chan struct{})
	fs.running.Go(func() {
		defer close(done)
		fs.invalidate(f, pages)
		fs.barrier.await(&f.backlog)
	})
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// collectForUnlock is collectMapped that drops no pages of a file that nobody maps.
func (h *handle) collectForUnlock(ctx context.Context, fs *fileSystem, caller uint32) error {
	if fs.mayBeMapped(h.file, caller) {
		return fs.collectMapped(ctx, h.Node)
	}
	if len(h.mappers()) > 0 { // munmap may have left pages on their way
		fs.barrier.await(&h.backlog)
	}
	return nil
}

// mayBeMapped tells whether the file may have a shared mapping, and says yes in doubt. It looks in /proc at the
// caller and at the processes that have opened the file. A no spares a database that maps nothing the loss of its
// cache.
func (fs *fileSystem) mayBeMapped(f *file, caller uint32) bool {
	threads := f.mappers()
	if len(threads) == 0 {
		return false
	}
	inode, known := fs.attrOf(f.Node).Ino, make(mappings)
	return f.everMapped.Load() || slices.ContainsFunc(append(threads, caller), func(thread uint32) bool {
		return known.of(thread, "maps", inode) != unmapped
	})
}

// mayBeMappedByAny is mayBeMapped that also finds a child of a process that has opened the file. The caller must not
// hold the file's lock.
func (fs *fileSystem) mayBeMappedByAny(f *file) bool {
	threads := f.mappers()
	return len(threads) > 0 && (f.inherited.Load() || fs.mayBeMapped(f, threads[0]))
}

// recordFiller sets file.inherited if a process other than the handle's opener reads pages into the cache. A page of
// a hole is read before a mapping can dirty it, so this finds a child that maps an inherited descriptor.
func (h *handle) recordFiller(thread uint32) {
	if h.Mappable && thread != h.Opener && !h.inherited.Load() && !sameProcess(h.Opener, thread) {
		h.inherited.Store(true)
	}
}

// mayHaveDirtyPages is like mayBeMapped, but also says no for a mapping that has only been read.
func (fs *fileSystem) mayHaveDirtyPages(f *file, known mappings) bool {
	threads := f.mappers()
	if len(threads) == 0 {
		return false
	}
	inode, state := fs.attrOf(f.Node).Ino, unmapped
	for _, thread := range threads {
		if known.of(thread, "maps", inode) != unmapped { // smaps walks all page tables
			state = max(state, known.of(thread, "smaps", inode))
		}
	}
	return state == mappedDirty || state == unmapped && f.everMapped.Load()
}

// mappers returns the threads that have opened the file so that they could write through a mapping.
func (f *file) mappers() (threads []uint32) {
	for _, h := range f.Handles() {
		if h.Mappable {
			threads = append(threads, h.Opener)
		}
	}
	return threads
}

type mappingState uint8

const (
	unmapped mappingState = iota
	mappedClean
	mappedDirty // or unknown
)

// mappings caches what files in /proc say of shared mappings, by inode number; nil for one that cannot be read.
type mappings map[string]map[uint64]mappingState

func (m mappings) of(thread uint32, list string, inode uint64) mappingState {
	name := fmt.Sprintf("/proc/%d/%s", thread, list)
	if _, read := m[name]; !read {
		m[name] = readMappings(name)
	}
	if m[name] == nil {
		return mappedDirty
	}
	return m[name][inode]
}

// readMappings parses maps or smaps. Only the latter tells of dirty pages.
func readMappings(name string) map[uint64]mappingState {
	const permissionsField, inodeField = 1, 4
	text, err := os.ReadFile(name)
	if err != nil || len(text) == 0 {
		return nil
	}
	states := make(map[uint64]mappingState)
	var inode uint64 // of the shared mapping that the lines describe, else 0
	for line := range strings.Lines(string(text)) {
		switch fields := strings.Fields(line); {
		case len(fields) > 1 && strings.HasSuffix(fields[0], "_Dirty:") && fields[1] != "0":
			states[inode] = mappedDirty
		case len(fields) <= inodeField || strings.HasSuffix(fields[0], ":"): // another statistic of smaps
		case strings.HasSuffix(fields[permissionsField], "s"): // a shared mapping begins
			if inode, err = strconv.ParseUint(fields[inodeField], 10, 64); err != nil {
				return nil
			}
			states[inode] = max(states[inode], mappedClean)
		default: // a private mapping begins
			inode = 0
		}
	}
	return states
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
		known, began := make(mappings), time.Now()
		for _, n := range fs.nodes.OpenNodes() {
			switch f := fs.nodes.FileOf(n); {
			case !fs.mayHaveDirtyPages(f, known):
				if !f.inherited.Load() {
					f.cleanAt.Store(&began)
				}
			case f.State() != openfile.Held: // a refused file keeps its pages, which may be hard to get back
				_ = fs.await(nil, func(ctx context.Context) error { return fs.commitMapped(ctx, f) }) // a loss is recorded
			}
		}
	}
}

func (fs *fileSystem) commitMapped(ctx context.Context, f *file) error {
	if err := fs.collectMapped(ctx, f.Node); err != nil {
		return err
	}
	return f.WithLock(ctx, f.CommitMapped)
}
