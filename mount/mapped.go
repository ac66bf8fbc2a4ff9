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
// So when a page arrives, its change may date back to file.cleanAt, and its commit counts as late by that much.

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

// collectForUnlock brings the mapped pages into the write buffer before an unlock. Unlike collectMapped, it leaves the
// page cache alone if nobody maps the file.
func (h *handle) collectForUnlock(ctx context.Context, fs *fileSystem, caller uint32) error {
	if fs.mayBeMapped(h.file, caller) {
		return fs.collectMapped(ctx, h.Node)
	}
	if len(h.mappers()) > 0 { // munmap may have left pages on their way
		fs.barrier.await(&h.backlog)
	}
	return nil
}

// mayBeMapped tells whether the file may have a shared mapping; in doubt it returns true. It looks in /proc at the
// caller and at the processes that have opened the file. The check saves a database that maps nothing from losing its
// page cache at each unlock.
func (fs *fileSystem) mayBeMapped(f *file, caller uint32) bool {
	threads := f.mappers()
	if len(threads) == 0 {
		return false
	}
	if f.everMapped.Load() {
		return true
	}
	inode, known := fs.attrOf(f.Node).Ino, make(mappings)
	return slices.ContainsFunc(append(threads, caller), func(thread uint32) bool {
		return known.stateOf(thread, "maps", inode) != unmapped
	})
}

// mayBeMappedByAny is mayBeMapped that also finds a child of a process that has opened the file. The caller must not
// hold the file's lock.
func (fs *fileSystem) mayBeMappedByAny(f *file) bool {
	threads := f.mappers()
	if len(threads) == 0 {
		return false
	}
	return f.inherited.Load() || fs.mayBeMapped(f, threads[0]) // there is no caller, so an opener stands in
}

// recordFiller sets file.inherited if a process other than the handle's opener reads pages into the cache. A page of
// a hole is read before a mapping can dirty it, so this finds a child that maps an inherited descriptor.
func (h *handle) recordFiller(thread uint32) {
	if !h.Mappable || h.inherited.Load() {
		return
	}
	if thread != h.Opener && !sameProcess(h.Opener, thread) {
		h.inherited.Store(true)
	}
}

// mayHaveDirtyPages is like mayBeMapped, but also returns false for a mapping that has only been read.
func (fs *fileSystem) mayHaveDirtyPages(f *file, known mappings) bool {
	threads := f.mappers()
	if len(threads) == 0 {
		return false
	}
	inode, state := fs.attrOf(f.Node).Ino, unmapped
	for _, thread := range threads {
		if known.stateOf(thread, "maps", inode) != unmapped { // ask maps first, since smaps walks all page tables
			state = max(state, known.stateOf(thread, "smaps", inode))
		}
	}
	if state == unmapped { // no opener maps the file, but if it has had mapped pages, another process may
		return f.everMapped.Load()
	}
	return state == mappedDirty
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

// mappings caches parsed maps and smaps files by their path in /proc. Each value has the states of a process's shared
// mappings by inode number, or is nil if the file cannot be read.
type mappings map[string]map[uint64]mappingState

// stateOf returns how a thread maps an inode, according to procFile, which is "maps" or "smaps".
func (m mappings) stateOf(thread uint32, procFile string, inode uint64) mappingState {
	name := fmt.Sprintf("/proc/%d/%s", thread, procFile)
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
		fields := strings.Fields(line)
		countsDirty := len(fields) > 1 && strings.HasSuffix(fields[0], "_Dirty:") // as in "Shared_Dirty: 4 kB"
		switch {
		case countsDirty && fields[1] != "0":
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
				if !f.inherited.Load() { // else a child, whose mappings were not looked at, may have dirty pages
					f.cleanAt.Store(&began)
				}
			case f.State() == openfile.Held:
				// The cluster refuses the file. Leave its pages in the kernel, since reading them again may fail too.
			default: // the file records a failure itself
				_ = fs.await(nil, func(ctx context.Context) error { return fs.commitMapped(ctx, f) })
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
