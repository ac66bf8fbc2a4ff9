package history

import (
	"fmt"
	"slices"
	"strings"

	"github.com/anishathalye/porcupine"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A world is a small part of the namespace with clients of its own: Dirs
// directories, which stay, with room for Names files each.
const (
	Dirs  = 2
	Names = 3
	Paths = Dirs * Names
)

// Path is a place for a file in a world, from 0.
type Path int

// Dir returns the directory of the path, from 0.
func (p Path) Dir() int { return int(p) / Names }

// String returns the path below the directory of the world.
func (p Path) String() string { return fmt.Sprintf("d%d/f%d", p.Dir(), int(p)%Names) }

// DirName returns the name of a directory of a world.
func DirName(dir int) string { return fmt.Sprintf("d%d", dir) }

// Kind is what a call does.
type Kind string

// The kinds of calls.
const (
	Create  Kind = "create"  // a file where there is none
	Replace Kind = "replace" // a file, whatever stands there
	Delete  Kind = "delete"
	Rename  Kind = "rename"
	Append  Kind = "append" // the tags add up
	Swap    Kind = "swap"   // Replace, if the file is still the version that had the tag Seen
	Move    Kind = "move"   // a Rename that replaces
	Copy    Kind = "copy"   // that replaces
	Lock    Kind = "lock"   // the world, for the holder Tag
	Unlock  Kind = "unlock" // the lock of the holder Seen
	Stat    Kind = "stat"   // the tag by the size alone
	Read    Kind = "read"   // the tag by the content
	List    Kind = "list"   // the tags of one directory
)

// Mutates tells whether a call of this kind may change something.
func (k Kind) Mutates() bool {
	return k != Stat && k != Read && k != List
}

// Tag tells the contents of files apart: it is their size in bytes, and no two
// calls of a world write the same. 0 stands for no file.
type Tag int64

// State is what a world contains: the tag at each path, and that of the holder of its lock.
type State [Paths + 1]Tag

const holder = Paths

// Request is what a client asked for.
type Request struct {
	Kind  Kind
	Path  Path
	To    Path   // of a Rename, Move or Copy
	Tag   Tag    // that is written
	Dir   int    // of a List
	Seen  Tag    // of a Swap or Unlock
	proof uint64 // the version or the token that went with Seen
}

// Answer is what a client got.
type Answer struct {
	Code    dfs.Code // "" when the call was carried out
	Unknown bool     // the result of a mutation is not known
	Tag     Tag      // of a Stat or Read
	Listing [Names]Tag
}

// model is the namespace of one world, as a single machine would have it.
func model() porcupine.Model {
	m := porcupine.NondeterministicModel{
		Init: func() []any { return []any{State{}} },
		Step: func(state, input, output any) []any {
			return step(state.(State), input.(Request), output.(Answer))
		},
		DescribeOperation: func(input, output any) string { return describe(input.(Request), output.(Answer)) },
		DescribeState:     func(state any) string { return fmt.Sprint(state) },
	}
	return m.ToModel()
}

// step returns the states in which the call can have left a world: none when it
// cannot have been answered so.
func step(s State, call Request, response Answer) []any {
	if response.Unknown {
		after, ok := effect(s, call)
		if !ok || after == s {
			return []any{s}
		}
		return []any{s, after}
	}
	if !call.Kind.Mutates() {
		return same(s, matches(s, call, response))
	}
	after, possible := effect(s, call)
	switch response.Code {
	case "":
		if possible {
			return []any{after}
		}
		return nil
	case dfs.NotFound:
		return same(s, (call.Kind == Delete || call.Kind == Rename || call.Kind == Move || call.Kind == Copy) && s[call.Path] == 0)
	case dfs.Locked:
		return same(s, s[holder] != 0)
	case dfs.Exists:
		occupied := call.Path
		if call.Kind == Rename {
			occupied = call.To
		}
		return same(s, s[occupied] != 0)
	}
	return []any{s} // refused for a reason that the model does not know
}

// effect returns what a mutation makes of s, and whether it can be carried out.
func effect(s State, call Request) (State, bool) {
	switch call.Kind {
	case Create:
		if s[call.Path] != 0 {
			return s, false
		}
		s[call.Path] = call.Tag
	case Replace:
		s[call.Path] = call.Tag
	case Append:
		s[call.Path] += call.Tag
	case Swap:
		possible := s[call.Path] == call.Seen
		s[call.Path] = call.Tag
		return s, possible
	case Lock, Unlock: // the one has seen nobody, the other leaves nobody
		possible := s[holder] == call.Seen
		s[holder] = call.Tag
		return s, possible
	case Move, Copy:
		if s[call.To] = s[call.Path]; call.Kind == Move {
			s[call.Path] = 0
		}
		return s, s[call.To] != 0
	case Delete:
		if s[call.Path] == 0 {
			return s, false
		}
		s[call.Path] = 0
	case Rename:
		if s[call.Path] == 0 || s[call.To] != 0 {
			return s, false
		}
		s[call.To], s[call.Path] = s[call.Path], 0
	}
	return s, true
}

// matches tells whether a reader can have seen this in s.
func matches(s State, call Request, response Answer) bool {
	if call.Kind == List {
		return response.Code == "" && slices.Equal(response.Listing[:], s[call.Dir*Names:(call.Dir+1)*Names])
	}
	switch response.Code {
	case "":
		return response.Tag != 0 && s[call.Path] == response.Tag
	case dfs.NotFound:
		return s[call.Path] == 0
	}
	return false
}

func same(s State, possible bool) []any {
	if possible {
		return []any{s}
	}
	return nil
}

func describe(call Request, response Answer) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s ", call.Kind)
	switch call.Kind {
	case List:
		fmt.Fprint(&b, DirName(call.Dir))
	case Swap, Lock, Unlock:
		fmt.Fprintf(&b, "%s from %d to %d", call.Path, call.Seen, call.Tag)
	case Rename, Move, Copy:
		fmt.Fprintf(&b, "%s to %s", call.Path, call.To)
	case Create, Replace, Append:
		fmt.Fprintf(&b, "%s = %d", call.Path, call.Tag)
	default:
		fmt.Fprint(&b, call.Path)
	}
	switch {
	case response.Unknown:
		b.WriteString(": unknown")
	case response.Code != "":
		fmt.Fprintf(&b, ": %s", response.Code)
	case call.Kind == List:
		fmt.Fprintf(&b, ": %v", response.Listing)
	case !call.Kind.Mutates():
		fmt.Fprintf(&b, ": %d", response.Tag)
	}
	return b.String()
}
