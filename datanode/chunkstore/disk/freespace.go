package disk

import (
	"os"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// CreateSized creates the file of a chunk and allocates size bytes, so that a full disk is noticed now. It
// fails with NoSpace, Internal, or a Fault. If only the allocation fails, it returns the open file together
// with the error.
func (d *Disk) CreateSized(id dfs.ChunkID, path string, size int64) (f *os.File, err error) {
	return d.create(id, path, size, 0)
}

// CreateInReserve is CreateSized that may take a part of the reserve.
func (d *Disk) CreateInReserve(id dfs.ChunkID, path string, size int64) (*os.File, error) {
	d.mu.Lock()
	credit := d.figures.lendable
	d.mu.Unlock()
	return d.create(id, path, size, credit)
}

// create implements CreateSized. Credit is how many bytes of the reserve the file may take.
func (d *Disk) create(id dfs.ChunkID, path string, size, credit int64) (f *os.File, err error) {
	d.allocation.Lock()
	defer d.allocation.Unlock()
	if err := d.Writable(); err != nil {
		return nil, err // since it was chosen
	}
	if err := d.makeRoom(id, size-credit, 1); err != nil {
		return nil, err
	}
	err = d.WithSpace(func() (err error) {
		f, err = d.MakeFile(path)
		return err
	})
	if err != nil {
		return nil, &Fault{What: "create a file", Err: err}
	}
	if err := d.WithSpace(func() error { return d.allocate(f, size) }); err != nil {
		return f, &Fault{What: "allocate space", Err: err}
	}
	d.took(size, 1)
	return f, nil
}

// Growth is more space for a file that others are appended to.
type Growth struct {
	File        *os.File
	Chunk       dfs.ChunkID // that needs it, for messages
	From, To    int64       // bytes that it has, and needs
	Step        int64       // bytes to be taken at a time, if there are so many
	FromReserve bool        // it may use the reserve, because it gives space back in the end
}

// Grow takes space for a file, and returns how many bytes it has. It fails with
// NoSpace, Internal, or a Fault.
func (d *Disk) Grow(g Growth) (until int64, err error) {
	d.allocation.Lock()
	defer d.allocation.Unlock()
	until = max(g.To, g.From+g.Step)
	err = d.makeRoom(g.Chunk, until-g.From, 0)
	if dfs.CodeOf(err) == dfs.NoSpace {
		until = g.To
		err = d.makeRoom(g.Chunk, until-g.From, 0)
	}
	if err != nil && !g.FromReserve {
		return g.From, err
	}
	err = d.allocateAhead(g.File, until)
	if IsFull(err) {
		until = g.To // the figures say more than is given
		err = d.WithSpace(func() error { return d.allocateAhead(g.File, until) })
	}
	if err != nil {
		return g.From, &Fault{What: "allocate space", Err: err}
	}
	d.took(until-g.From, 0)
	return until, nil
}

// took notes what is not free any more.
func (d *Disk) took(size, files int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.figures.Available -= size
	d.figures.Files -= files
}

// HasSpace fails unless size bytes and so many files fit beside the reserve. It deletes files from the trash to make
// them fit, but allocates nothing.
func (d *Disk) HasSpace(id dfs.ChunkID, size, files int64) error {
	d.allocation.Lock()
	defer d.allocation.Unlock()
	return d.makeRoom(id, size, files)
}

// makeRoom makes sure that size bytes and that many new files fit beside the reserve, and empties the trash as
// far as needed. The caller holds d.allocation.
func (d *Disk) makeRoom(id dfs.ChunkID, size, files int64) error {
	for {
		if err := d.Measure(); err != nil {
			return dfs.Errorf(dfs.Internal, "the free space for chunk %s cannot be determined: %w", id, Cause(err))
		}
		d.mu.Lock()
		now := d.figures
		d.mu.Unlock()
		enoughInodes := !now.CountsFiles || now.Files >= files
		switch {
		case enoughInodes && now.Available >= size:
			return nil
		case d.removeOldest(time.Now()): // a file was deleted from the trash: measure again
		case enoughInodes:
			return dfs.Errorf(dfs.NoSpace, "the disk is full: chunk %s needs %d bytes and %d are free beyond the reserve; delete files or add a DataNode",
				id, size, max(0, now.Available))
		default:
			return dfs.Errorf(dfs.NoSpace, "the disk has no free inodes: chunk %s needs a file, and %d can be made beyond the reserve (%d bytes are free); delete files or add a DataNode",
				id, max(0, now.Files), max(0, now.Available))
		}
	}
}

// WithSpace runs do. While do fails because the disk is full, WithSpace deletes the oldest file in the trash
// and tries again.
func (d *Disk) WithSpace(do func() error) error {
	for {
		err := do()
		if !IsFull(err) || !d.removeOldest(time.Now()) {
			return err
		}
	}
}

// IsShort tells whether the disk has no free space for a file of the usual size.
func (d *Disk) IsShort() bool { return d.freeSpace() < d.config.Usual }
