package envelope

import "github.com/dfs-go/dfs-go/internal/codec"

// MaxGroup is how many commands one entry may carry. Readers of the state wait while an entry is applied.
const MaxGroup = 256

// GroupOverhead is how many bytes at most a group takes for each of its
// commands, beyond those of the command's own entry.
const GroupOverhead = 8

// Join makes one entry of 1 to MaxGroup entries of one command each.
func Join(entries [][]byte) []byte {
	if len(entries) == 1 {
		return entries[0]
	}
	size := GroupOverhead
	for _, entry := range entries {
		size += len(entry) + GroupOverhead
	}
	x := codec.Writer(append(make([]byte, 0, size), GroupFormat))
	x.Length(len(entries))
	for _, entry := range entries {
		x.Raw(&entry)
	}
	return x.Bytes()
}

// IsGroup tells whether an entry is made of others.
func IsGroup(data []byte) bool { return len(data) > 0 && data[0] == GroupFormat }

// Group reads the entries that Join has put together.
type Group struct {
	Count int // of the entries
	rest  codec.Coder
}

// OpenGroup begins to read an entry for which IsGroup holds.
func OpenGroup(data []byte) (Group, error) {
	g := Group{rest: *codec.Reader(data[1:])}
	g.Count = g.rest.Length(0) // only a writer uses the argument
	if g.Count == 0 || g.Count > MaxGroup {
		return Group{}, ErrMalformed
	}
	return g, nil
}

// Next returns the next entry. It is to be called Count times.
func (g *Group) Next() (entry []byte, err error) {
	g.rest.Raw(&entry)
	if g.rest.Bad() || IsGroup(entry) { // groups are not nested
		return nil, ErrMalformed
	}
	return entry, nil
}

// Done tells whether all was read, and nothing is left over.
func (g *Group) Done() bool { return g.rest.Done() }
