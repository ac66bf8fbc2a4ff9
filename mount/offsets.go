//go:build linux

package mount

import (
	"slices"
	"strings"
	"sync"
)

const (
	dotOffsets = 2 // "." has the offset 1, and ".." has 2

	// The cache keeps the tables of the most recently listed directories, within these bounds.
	maxOffsetTables = 256
	maxOffsetNames  = 1 << 18
	// maxDeadNames is how many more deleted names than present ones a table may have.
	maxDeadNames = 1 << 16
)

// offsets assigns the readdir offsets of a directory. It numbers the names in the order in which they were first
// listed. An offset means "after this name", whatever has been added or deleted since.
type offsets struct {
	dir uint64 // the ID of its node

	mu      sync.Mutex
	names   []string       // by offset, from the first after dotOffsets
	sorted  int            // names[:sorted] is in ascending order, for binary search; usually that is all names
	late    map[string]int // the index of each name in names[sorted:]
	longest int            // the most names that one listing has returned
}

// offsetOf returns the offset of a name, and assigns one if the name is new. count is how many names the caller's
// listing has returned so far, including this one.
func (o *offsets) offsetOf(name string, count int) uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.longest = max(o.longest, count)
	index, known := slices.BinarySearch(o.names[:o.sorted], name)
	staysSorted := index == len(o.names) // there are no late names, and this name sorts after all others
	if !known {
		index, known = o.late[name]
	}
	if !known {
		index = len(o.names)
		o.names = append(o.names, strings.Clone(name))
		if staysSorted {
			o.sorted++
		} else {
			o.late[o.names[index]] = index
		}
	}
	return dotOffsets + 1 + uint64(index)
}

// nameAt returns the name with an offset, or "" if offsetOf has not assigned that offset.
func (o *offsets) nameAt(offset uint64) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	if offset <= dotOffsets || offset > dotOffsets+uint64(len(o.names)) {
		return ""
	}
	return o.names[offset-dotOffsets-1]
}

func (o *offsets) size() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.names)
}

// mostlyDeleted tells whether the table is worth starting anew. longest stands for the number of present names.
func (o *offsets) mostlyDeleted() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.names) > 2*o.longest+maxDeadNames
}

// offsetCache lets a program use an offset after it has opened the directory again, as file servers
// do. The zero value is empty.
type offsetCache struct {
	mu     sync.Mutex
	recent []*offsets // the latest first
}

// get returns the table of a directory, and makes it the latest. It creates one if there is none, or if that is
// mostlyDeleted.
func (c *offsetCache) get(dir uint64) *offsets {
	c.mu.Lock()
	defer c.mu.Unlock()
	table := &offsets{dir: dir, late: make(map[string]int)}
	if i := slices.IndexFunc(c.recent, func(o *offsets) bool { return o.dir == dir }); i >= 0 {
		if !c.recent[i].mostlyDeleted() {
			table = c.recent[i]
		}
		c.recent = slices.Delete(c.recent, i, i+1)
	}
	c.recent = slices.Insert(c.recent, 0, table)
	return table
}

// trim enforces the bounds. An open listing keeps its table anyway.
func (c *offsetCache) trim() {
	c.mu.Lock()
	defer c.mu.Unlock()
	names := 0
	for i, table := range c.recent {
		names += table.size()
		if i == maxOffsetTables || names > maxOffsetNames {
			c.recent = slices.Delete(c.recent, i, len(c.recent))
			return
		}
	}
}
