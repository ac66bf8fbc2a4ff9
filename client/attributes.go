package client

import (
	"context"
	"io/fs"
	"iter"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/namenodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Attributes are names and values that a file or directory carries: at most 256, of 64 KiB
// together, in UTF-8 without NUL. The zero value has none.
//
// "mode" is permissions in octal, and "mtime" a time like 2030-01-31T12:00:00Z, which Entry.MTime
// then shows. A change of the content removes "mtime", "etag", and all that begin with "content-"
// or "checksum-".
type Attributes struct{ packed dfs.Attributes }

// NewAttributes checks attributes. Errors: ErrInvalid, ErrTooLarge.
func NewAttributes(all map[string]string) (Attributes, error) {
	packed, err := dfs.NewAttributes(all)
	return Attributes{packed}, resultOf(err)
}

// Preserving returns the attributes that keep a mode (permissions, set-ID and sticky bits) and a
// time. Errors: ErrInvalid for a year beyond 9999.
func Preserving(mode fs.FileMode, mtime time.Time) (Attributes, error) {
	return NewAttributes(map[string]string{dfs.AttrMode: dfs.FormatMode(mode), dfs.AttrMTime: dfs.FormatTime(mtime)})
}

// Get returns a value, and whether there is one.
func (a Attributes) Get(name string) (string, bool) { return a.packed.Get(name) }

// All yields names and values, by name.
func (a Attributes) All() iter.Seq2[string, string] { return a.packed.All() }

// MarshalJSON writes an object.
func (a Attributes) MarshalJSON() ([]byte, error) { return a.packed.MarshalJSON() }

// UnmarshalJSON reads an object of strings.
func (a *Attributes) UnmarshalJSON(data []byte) error { return a.packed.UnmarshalJSON(data) }

// AttributeChange removes some attributes, and then sets others.
type AttributeChange struct {
	Set    Attributes
	Remove []string
	If     Condition
	Inode  uint64 // selects the file, as in UploadOptions; 0 for whatever is at the path
}

// SetAttributes changes attributes atomically. For a symbolic link it changes those of the link itself.
func (c *Client) SetAttributes(ctx context.Context, name string, change AttributeChange) error {
	return c.post(ctx, protocol.SetAttributes, name, namenodes.KeepLast, nil, func(path string) any {
		return protocol.AttributesRequest{Path: path, Inode: change.Inode, If: dfs.Condition(change.If), Set: change.Set.packed, Remove: change.Remove}
	})
}
