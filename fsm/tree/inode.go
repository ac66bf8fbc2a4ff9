package tree

import (
	"cmp"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Inode is a file, a directory or a symbolic link. It takes exactly 80 bytes, and must not grow, because even a
// modest cluster keeps millions in memory. Fields that few inodes need go into rare or more.
type Inode struct {
	Name        string
	Parent      uint64
	ID          uint64
	MTime       int64          // clock
	Size        int64          // bytes
	only        [1]dfs.ChunkID // the chunk of a file that has just one, else 0
	rare        *rare          // nil for most; never changed, so copies share it
	ChunkSize   int32          // bytes
	born        Epoch          // the epoch in which this record was inserted, by its last change or move
	Below       Extent         // of a directory, once the tree is measured; a file keeps its CTime here
	Replication uint8
	Directory   bool
	Symlink     bool
	Implicit    bool // a directory that nobody has made on purpose
}

// rare holds the fields that a plain small file does not need. To change them, get a copy with getRare, and store
// that copy with setRare.
type rare struct {
	chunks     []dfs.ChunkID // a plain list of several chunks, unless it is packed
	attributes dfs.Attributes
	version    uint64 // 0 while the version is the inode's ID
	more       *more
	extents    *extentMap // an extent map, a packed plain list, or the offset index of chunks; else nil
}

// more holds the fields that even fewer files need. Like rare, it is never changed, so copies share it.
type more struct {
	layout         uint64  // 0 while the layout is the version
	grownFrom      uint64  // the version since which the file was only appended to, or 0
	links          uint16  // how many names the file has, without those directly in the trash
	linked         bool    // the file has hard links
	ownReplication bool    // a user has chosen the Replication
	object         *object // what only S3 needs, or nil
}

func (n *Inode) getMore() more {
	if n.rare == nil || n.rare.more == nil {
		return more{}
	}
	return *n.rare.more
}

func (n *Inode) setMore(m more) {
	r := n.getRare()
	r.more = nil
	if m != (more{}) {
		r.more = new(m)
	}
	n.setRare(r)
}

// recordBytes is about what a small record and its place in a B-tree take.
const recordBytes = 160

// rareBytes estimates the memory behind n.rare. onlyOwnReplication is one value that many inodes share, so it is free.
func (n *Inode) rareBytes() int64 {
	if n.rare == nil || n.rare == onlyOwnReplication {
		return 0
	}
	bytes := 48 + 8*len(n.rare.chunks) + len(n.rare.attributes) // 48 for the struct, 8 for a chunk ID
	if n.rootPage() != nil {
		bytes += extentBytes // the pageTable counts the rest
	} else if n.Mapped() {
		bytes += recordBytes + extentBytes*n.ChunkCount()
	}
	return int64(bytes) + n.objectBytes()
}

// packedCount returns how many entries a packed list has, else 0.
func (n *Inode) packedCount() int {
	if n.rootPage() == nil {
		return 0
	}
	return n.ChunkCount()
}

// weight returns the bytes that a present record adds to the size of the namespace, which is limited. That is
// its rareBytes, plus one byte for each entry of a packed list. Packed entries are shared and take little memory,
// but scans go through the whole list of each file, and this way the limit also bounds the time of a scan.
// Noncurrent versions and hard links are not charged for their entries.
func (n *Inode) weight() int64 {
	if n.IsNoncurrent() || n.Linked() {
		return n.rareBytes()
	}
	return n.rareBytes() + int64(n.packedCount())
}

func (n *Inode) getRare() rare {
	if n.rare == nil {
		return rare{}
	}
	return *n.rare
}

// setRare stores r in n. It allocates nothing if r is empty, or equals the shared onlyOwnReplication.
func (n *Inode) setRare(r rare) {
	onlyMore := r.chunks == nil && r.attributes == "" && r.version == 0 && r.extents == nil
	switch {
	case onlyMore && r.more == nil:
		n.rare = nil
	case onlyMore && *r.more == *onlyOwnReplication.more:
		n.rare = onlyOwnReplication
	default:
		n.rare = new(r)
	}
}

// Chunks returns the chunks of a file in order. For an extent map it returns the chunk of each extent, so chunks
// may repeat. The slice must not be changed.
func (n *Inode) Chunks() []dfs.ChunkID {
	if n.only[0] != 0 {
		return n.only[:]
	}
	if n.hasList() {
		return n.rare.extents.chunks()
	}
	return n.getRare().chunks
}

// SetChunks makes the plain list ids the content of n, which must not be in a tree. If there are several ids, n
// keeps the slice, so the caller must not change it afterwards.
func (n *Inode) SetChunks(ids []dfs.ChunkID) {
	r := n.getRare()
	n.only[0], r.chunks, r.extents = 0, nil, nil
	if len(ids) == 1 {
		n.only[0] = ids[0]
	} else if len(ids) > 1 {
		r.chunks = ids
	}
	if offsets := newOffsetIndex(len(ids)); offsets != nil { // only a long list gets an index of its offsets
		r.extents = &extentMap{plain: true, offsets: offsets}
	}
	n.setRare(r)
}

// Attributes returns the attributes.
func (n *Inode) Attributes() dfs.Attributes { return n.getRare().attributes }

// SetAttributes sets the attributes of an inode that is not in a tree.
func (n *Inode) SetAttributes(attributes dfs.Attributes) {
	r := n.getRare()
	r.attributes = attributes
	n.setRare(r)
}

// Version returns a number that changes with the content, and that no other file ever has. For nil it returns 0.
func (n *Inode) Version() uint64 {
	if n == nil {
		return 0
	}
	return cmp.Or(n.getRare().version, n.ID)
}

// SetVersion sets the Version of an inode that is not in a tree; 0 makes its ID the Version. It also resets
// Layout and GrownFrom.
func (n *Inode) SetVersion(version uint64) {
	if r := n.getRare(); r.version != version {
		r.version = version
		n.setRare(r)
	}
	if m := n.getMore(); m.layout != 0 || m.grownFrom != 0 {
		m.layout, m.grownFrom = 0, 0
		n.setMore(m)
	}
}

// CheckFile refuses what is no file. Errors: dfs.IsDirectory, dfs.IsSymlink.
func (n *Inode) CheckFile(path dfs.Path) error {
	switch {
	case n.Directory:
		return dfs.Errorf(dfs.IsDirectory, "%s is a directory, not a file", path)
	case n.Symlink:
		return isSymlink(path.String())
	}
	return nil
}
