package tree

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/document"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxFileSize bounds, in bytes, what a file may be said to have.
const MaxFileSize = dfs.MaxChunksPerFile * dfs.MaxChunkSize

const (
	typeFile      = "file"
	typeDirectory = "directory"
)

// record is an inode with what its record says in another way.
type record struct {
	*Inode
	kind string
	ids  []dfs.ChunkID
}

func (r *record) of(n *Inode) *record {
	r.Inode, r.ids, r.kind = n, n.Chunks(), typeFile
	if n.Directory {
		r.kind = typeDirectory
	}
	return r
}

func (r *record) code(x *document.Coder) {
	for x.Fields() {
		document.Number(x, "id", &r.ID, math.MaxUint64)
		document.Number(x, "parent", &r.Parent, math.MaxUint64)
		document.Text(x, "name", &r.Name)
		document.Word(x, "type", &r.kind, typeFile, typeDirectory)
		document.Int(x, "mtime_ms", &r.MTime)
		document.SomeNumber(x, "size", &r.Size, MaxFileSize)
		document.SomeNumber(x, "replication", &r.Replication, dfs.MaxReplication)
		document.SomeNumber(x, "chunk_size", &r.ChunkSize, dfs.MaxChunkSize)
		document.SomeNumber(x, "deep", &r.Below.Names, math.MaxUint16)
		document.SomeNumber(x, "long", &r.Below.Bytes, math.MaxUint16)
		document.IDs(x, "chunks", &r.ids)
	}
}

func (r *record) take(t *Tree) error {
	if r.kind == "" {
		return errors.New("its type is not known")
	}
	if err := dfs.CheckName(r.Name); err != nil {
		return err
	}
	chunks := r.ids
	if len(chunks) > 1 {
		chunks = slices.Clone(chunks) // to stay
	}
	r.SetChunks(chunks)
	r.Directory = r.kind == typeDirectory
	if _, twice := t.inodes.Load(r.Inode); twice {
		return document.ErrTwice
	}
	t.nameBytes += int64(len(r.Name))
	if r.Directory {
		t.dirs.Set(r.ID, r.Inode)
	}
	return nil
}

// Code writes the inodes into a snapshot, or reads them into a new tree. measured says
// whether the directories of that snapshot know their extent.
func (t *Tree) Code(x *document.Coder, measured bool) {
	if x.Reads() {
		t.measured = measured
	}
	r := new(record) // for one after the other
	x.Section("inodes", func() {
		t.Scan(func(n *Inode) bool {
			r.of(n).code(x)
			return x.Good()
		})
	}, func() error {
		*r = record{Inode: new(Inode), ids: r.ids[:0]}
		if r.code(x); !x.Good() {
			return nil // x has the fault
		}
		return r.take(t)
	})
}

// Validate makes sure that every way up ends at the root or in the trash, that IDs are
// unique, and that check accepts each inode.
func (t *Tree) Validate(check func(*Inode) error) error {
	var fault error
	ids := make([]uint64, 0, t.inodes.Len())
	t.inodes.Scan(func(n *Inode) bool {
		ids = append(ids, n.ID)
		if fault = t.validateInode(n); fault == nil {
			fault = check(n)
		}
		return fault == nil
	})
	if fault != nil {
		return fault
	}
	slices.Sort(ids)
	if len(slices.Compact(ids)) != t.inodes.Len() {
		return errors.New("two inodes share an ID")
	}
	return t.findCycle()
}

func (t *Tree) validateInode(n *Inode) error {
	if _, ok := t.dirs.Get(n.Parent); !ok && n.Parent != Trash {
		return fmt.Errorf("inode %d is in directory %d, which is not there", n.ID, n.Parent)
	}
	if n.ID <= Trash || n.ID >= t.NextID {
		return fmt.Errorf("inode %d is not within the counter", n.ID)
	}
	if n.Below != (Extent{}) && (!n.Directory || !t.measured) {
		return fmt.Errorf("inode %d has something below it that it cannot have", n.ID)
	}
	if n.Directory && len(n.Chunks()) > 0 {
		return fmt.Errorf("directory %d has chunks", n.ID)
	}
	return nil
}

// findCycle looks for directories that lie in themselves. It walks up from
// each directory to one that is known to end at the top.
func (t *Tree) findCycle() error {
	good := map[uint64]bool{Root: true, Trash: true}
	var fault error
	t.dirs.Scan(func(id uint64, _ *Inode) bool {
		var way []uint64
		for !good[id] {
			if len(way) > t.dirs.Len() {
				fault = fmt.Errorf("directory %d lies in itself", id)
				return false
			}
			way = append(way, id)
			dir, _ := t.dirs.Get(id) // Validate has seen the parents
			id = dir.Parent
		}
		for _, passed := range way {
			good[passed] = true
		}
		return true
	})
	return fault
}
