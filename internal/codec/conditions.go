package codec

import (
	"math"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Tail codes the fields that a later feature level has added to a command. It must come last. A nil tail takes no
// bytes, so the command is then encoded as before that level. Any other tail begins with the level.
func Tail[T any](x *Coder, level uint64, v **T, code func(*Coder, *T)) {
	if x.reads && len(x.buf) > 0 {
		*v = new(T)
	}
	if *v == nil {
		return
	}
	said := level
	if x.Uint(&said); said != level {
		x.Fail()
	}
	code(x, *v)
}

// Attributes are valid ones.
func (x *Coder) Attributes(v *dfs.Attributes) {
	if Text(x, v, dfs.MaxAttributeBytes); x.reads && !v.Valid() {
		x.Fail()
	}
}

// Names is a list of at most limit strings that are no longer than a name.
func (x *Coder) Names(v *[]string, limit int) {
	if ListUpTo(x, v, limit, func(name *string, x *Coder) { Text(x, name, dfs.MaxNameLength) }); x.reads && len(*v) == 0 {
		*v = nil
	}
}

// SomePath is a valid path, or the zero Path.
func (x *Coder) SomePath(v *dfs.Path) {
	there := !v.IsZero()
	if x.Bool(&there); there {
		x.Path(v)
	}
}

// Condition is a dfs.Condition.
func (x *Coder) Condition(v *dfs.Condition) {
	x.Uint(&v.Version)
	if ListUpTo(x, &v.Tokens, dfs.MaxTokens, func(token *uint64, x *Coder) { x.Uint(token) }); x.reads && len(v.Tokens) == 0 {
		v.Tokens = nil
	}
	x.Bool(&v.Unlocked)
}

// Conditions are dfs.Conditions.
func (x *Coder) Conditions(v *dfs.Conditions) {
	x.Condition(&v.If)
	x.Uint(&v.Inode)
	x.Bool(&v.Append)
	// One integer packs Implicit (bit 0), Anchor (bits 1 to 8), byKey and withSource. With only Implicit, it is the
	// Bool that feature level 4 has here.
	parents := 2 * int(v.Anchor)
	if v.Implicit {
		parents++
	}
	if v.Object != nil {
		parents |= byKey
		if v.Object.Source != 0 {
			parents |= withSource
		}
	}
	if UpTo(x, &parents, withSource+byKey+2*math.MaxUint8+1); x.reads {
		v.Anchor, v.Implicit = uint8(parents/2), parents%2 == 1
	}
	x.Attributes(&v.Attributes)
	if x.SomePath(&v.Consume); parents&byKey != 0 {
		if x.reads {
			v.Object = new(dfs.ObjectConditions)
		}
		x.objectConditions(v.Object)
		if parents&withSource != 0 {
			x.VersionID(&v.Object.Source)
		}
	}
	if parents&withSource != 0 && (v.Object == nil || v.Object.Source == 0) {
		x.Fail()
	}
}

// byKey is the bit, above anchor and implicit, by which Conditions say that they end in dfs.ObjectConditions.
const byKey = 1 << 9

// withSource says that those end in their Source.
const withSource = 1 << 10

// Placing is a dfs.Placing.
func (x *Coder) Placing(v *dfs.Placing) {
	x.Condition(&v.If)
	x.Bool(&v.Replace)
	x.Bool(&v.ReplaceAll)
}
