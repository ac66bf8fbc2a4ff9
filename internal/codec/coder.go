package codec

import (
	"encoding/binary"
	"math"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Coder writes the fields of a command into a log entry, or reads them from one:
// integers as varints, strings and lists with their length before them. Fields are
// validated only when they are read, so fsm.Check decodes a command before it is proposed.
//
// Each method or function that is named after a type writes *v if the Coder is a writer, and sets *v if it is a reader.
//
// After the first fault a reader returns zero values, and Bad says so. A length is
// believed only as far as bytes are left, so a damaged entry cannot ask for much memory.
type Coder struct {
	buf   []byte // what was written, or is still to be read
	reads bool
	bad   bool // something malformed was read
}

// Writer returns a Coder that appends to buf.
func Writer(buf []byte) *Coder { return &Coder{buf: buf} }

// Reader returns a Coder that reads data.
func Reader(data []byte) *Coder { return &Coder{buf: data, reads: true} }

// Bytes returns what was written.
func (x *Coder) Bytes() []byte { return x.buf }

// Reads tells whether the Coder is a reader.
func (x *Coder) Reads() bool { return x.reads }

// Bad tells whether something was read that is malformed.
func (x *Coder) Bad() bool { return x.bad }

// Done tells whether everything was read, without a fault.
func (x *Coder) Done() bool { return !x.bad && len(x.buf) == 0 }

// Fail marks what is being read as malformed.
func (x *Coder) Fail() {
	x.bad = true
	x.buf = nil
}

// Uint is an unsigned varint.
func (x *Coder) Uint(v *uint64) {
	if !x.reads {
		x.buf = binary.AppendUvarint(x.buf, *v)
		return
	}
	n := 0
	if *v, n = binary.Uvarint(x.buf); n <= 0 {
		*v = 0
		x.Fail()
		return
	}
	x.buf = x.buf[n:]
}

// Int is a signed varint.
func (x *Coder) Int(v *int64) {
	if !x.reads {
		x.buf = binary.AppendVarint(x.buf, *v)
		return
	}
	n := 0
	if *v, n = binary.Varint(x.buf); n <= 0 {
		*v = 0
		x.Fail()
		return
	}
	x.buf = x.buf[n:]
}

// Small is an integer that fits an int on every machine.
func (x *Coder) Small(v *int) {
	wide := int64(*v)
	x.Int(&wide)
	if !x.reads {
		return
	}
	if wide != int64(int32(wide)) {
		x.Fail()
		wide = 0
	}
	*v = int(wide)
}

// UpTo is an integer from 0 to limit.
func UpTo[T ~int | ~uint8 | ~uint32](x *Coder, v *T, limit uint64) {
	wide := uint64(*v)
	x.Uint(&wide)
	if !x.reads {
		return
	}
	if wide > limit {
		x.Fail()
		wide = 0
	}
	*v = T(wide)
}

// Node is the number of a DataNode.
func Node[T ~uint32](x *Coder, v *T) { UpTo(x, v, math.MaxUint32) }

// UploadID is the ID of an upload or a pool.
func (x *Coder) UploadID(v *dfs.UploadID) { x.Uint((*uint64)(v)) }

// ChunkID is the ID of a chunk.
func (x *Coder) ChunkID(v *dfs.ChunkID) { x.Uint((*uint64)(v)) }

// Bool is one byte, 0 or 1.
func (x *Coder) Bool(v *bool) {
	switch {
	case !x.reads && *v:
		x.buf = append(x.buf, 1)
	case !x.reads:
		x.buf = append(x.buf, 0)
	case len(x.buf) == 0 || x.buf[0] > 1:
		*v = false
		x.Fail()
	default:
		*v = x.buf[0] == 1
		x.buf = x.buf[1:]
	}
}

// Uint32 is four bytes, little-endian. It is for values that are mostly large, for which a varint would be longer.
func (x *Coder) Uint32(v *uint32) {
	switch {
	case !x.reads:
		x.buf = binary.LittleEndian.AppendUint32(x.buf, *v)
	case len(x.buf) < 4:
		*v = 0
		x.Fail()
	default:
		*v = binary.LittleEndian.Uint32(x.buf)
		x.buf = x.buf[4:]
	}
}

// Uint64 has a fixed length, like Uint32.
func (x *Coder) Uint64(v *uint64) {
	switch {
	case !x.reads:
		x.buf = binary.LittleEndian.AppendUint64(x.buf, *v)
	case len(x.buf) < 8:
		*v = 0
		x.Fail()
	default:
		*v = binary.LittleEndian.Uint64(x.buf)
		x.buf = x.buf[8:]
	}
}

// Text is a string of at most limit bytes. It has to be UTF-8: JSON, and so a snapshot,
// could hold no other.
func Text[T ~string](x *Coder, v *T, limit int) {
	if !x.reads {
		x.buf = append(binary.AppendUvarint(x.buf, uint64(len(*v))), *v...)
		return
	}
	var n uint64
	x.Uint(&n)
	if n > uint64(limit) || n > uint64(len(x.buf)) || !utf8.Valid(x.buf[:n]) {
		*v = ""
		x.Fail()
		return
	}
	*v = T(x.buf[:n])
	x.buf = x.buf[n:]
}

// RequestID is the ID of a request, or empty.
func (x *Coder) RequestID(v *dfs.RequestID) {
	Text(x, v, dfs.MaxRequestIDLength)
	if x.reads && *v != "" {
		if _, err := dfs.ParseRequestID(string(*v)); err != nil {
			x.Fail()
		}
	}
}

// NodeID is a valid ID of a node.
func (x *Coder) NodeID(v *dfs.NodeID) {
	Text(x, v, dfs.MaxNodeIDLength)
	if x.reads {
		if _, err := dfs.ParseNodeID(string(*v)); err != nil {
			x.Fail()
		}
	}
}

// Path is a valid path.
func (x *Coder) Path(v *dfs.Path) {
	name := v.String()
	Text(x, &name, dfs.MaxPathLength)
	if !x.reads {
		return
	}
	var err error
	if *v, err = dfs.ParsePath(name); err != nil {
		x.Fail()
	}
}

// Length codes and returns the length of a list. A writer writes the argument, and a reader ignores it. Each element
// must take at least one byte, because a reader rejects a length beyond the bytes that are left.
func (x *Coder) Length(written int) int {
	n := uint64(written)
	x.Uint(&n)
	if x.reads && n > uint64(len(x.buf)) {
		x.Fail()
		return 0
	}
	return int(n)
}

// Raw is bytes with their length before them. A reader does not copy them.
func (x *Coder) Raw(v *[]byte) {
	n := x.Length(len(*v))
	if !x.reads {
		x.buf = append(x.buf, *v...)
		return
	}
	*v, x.buf = x.buf[:n], x.buf[n:]
}

// SHA256 is a digest; the zero one takes a single byte.
func (x *Coder) SHA256(v *dfs.SHA256) {
	var raw []byte
	if !v.IsZero() {
		raw = v[:]
	}
	x.Raw(&raw)
	if !x.reads || len(raw) == 0 {
		return
	}
	copy(v[:], raw)
	if len(raw) != len(v) || v.IsZero() { // a writer never spells the zero digest out
		x.Fail()
	}
}

// List is a list whose elements the function element codes. A reader appends to *v, which must be empty.
func List[T any](x *Coder, v *[]T, element func(*T, *Coder)) {
	n := x.Length(len(*v))
	if !x.reads {
		for i := range *v {
			element(&(*v)[i], x)
		}
		return
	}
	for i := 0; i < n && !x.bad; i++ {
		*v = append(*v, *new(T))
		element(&(*v)[i], x)
	}
}

// ListUpTo is List for at most limit elements. A reader takes their memory at once.
func ListUpTo[T any](x *Coder, v *[]T, limit int, element func(*T, *Coder)) {
	n := x.Length(len(*v))
	if x.reads {
		if n > limit {
			x.Fail()
			n = 0
		}
		*v = make([]T, n)
	}
	for i := range *v {
		element(&(*v)[i], x)
	}
}

// Optional is a value that may be nil.
func Optional[T any](x *Coder, v **T, code func(*Coder, *T)) {
	present := *v != nil
	x.Bool(&present)
	if !present {
		return
	}
	if x.reads {
		*v = new(T)
	}
	code(x, *v)
}

// Nodes is a list of the numbers of DataNodes. It is encoded like a List, but a reader allocates a usual list at once.
func Nodes[T ~uint32](x *Coder, v *[]T) {
	n := x.Length(len(*v))
	if x.reads && n > 0 {
		*v = make([]T, 0, min(n, dfs.MaxReplication))
		for range n {
			var num T
			Node(x, &num)
			*v = append(*v, num)
		}
		return
	}
	for i := range *v {
		Node(x, &(*v)[i])
	}
}

// Targets is a list of Nodes, one for each of several chunks.
func Targets[T ~uint32](x *Coder, v *[][]T) {
	n := x.Length(len(*v))
	if x.reads && n > 0 {
		*v = make([][]T, 0, min(n, dfs.MaxChunksPerAllocation))
		for i := 0; i < n && !x.bad; i++ {
			*v = append(*v, nil)
			Nodes(x, &(*v)[i])
		}
		return
	}
	for i := range *v {
		Nodes(x, &(*v)[i])
	}
}

// ChunkIDs is a list of IDs, each as its difference from the previous one. That is short when the list is sorted.
func (x *Coder) ChunkIDs(v *[]dfs.ChunkID) {
	n := x.Length(len(*v))
	previous := dfs.ChunkID(0)
	if !x.reads {
		for _, id := range *v {
			x.buf = binary.AppendVarint(x.buf, int64(id-previous))
			previous = id
		}
		return
	}
	if n > 0 {
		*v = make([]dfs.ChunkID, 0, n)
	}
	var step int64
	for range n {
		x.Int(&step)
		previous += dfs.ChunkID(step)
		if previous == 0 { // no chunk has the ID 0
			x.Fail()
			*v = nil
			return
		}
		*v = append(*v, previous)
	}
}

// KeyID is a valid ID of a key.
func (x *Coder) KeyID(v *dfs.KeyID) { x.NodeID((*dfs.NodeID)(v)) }

// Fingerprint is that of a key or of a secret, or empty.
func (x *Coder) Fingerprint(v *dfs.Fingerprint) { Text(x, v, dfs.FingerprintLength) }

// Grants is a list of valid grants.
func (x *Coder) Grants(v *[]dfs.Grant) {
	List(x, v, func(g *dfs.Grant, x *Coder) {
		UpTo(x, &g.Right, uint64(dfs.LastRight))
		x.Path(&g.Path)
		if !x.reads {
			return
		}
		pathFits := g.Right.OnPaths() || g.Path.IsRoot() // a right that is not about paths is granted on the root
		if g.Right == 0 || !pathFits {
			x.Fail()
		}
	})
}
