package tree

import (
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file maps S3 keys to files. dfs.SplitKey divides a key into a directory and a rest, which is the
// remainder of the key. Usually the rest is the file's name: the key "a/b" is the file b in directory a.
//
// If the rest is not a valid name, or the name is taken, the file gets a generated name: an alias. For example,
// the key "a/../b" has the rest "../b", and is stored as "a/~s3~..%2Fb". The record keeps "/" + rest in
// object.slashRest; the slash tells an empty rest from none. That field counts only while the file's name is an
// alias of the rest, so a rename makes the file an ordinary one.

const (
	// aliasPrefix begins every alias. Ordinary names may begin with it too. The keyIndex has all such names, so
	// a listing takes them from there, and skips their whole range in the directory at once.
	aliasPrefix = dfs.AliasPrefix
	// maxEscaped is how many bytes of a rest an alias shows. A hash and a number may follow.
	maxEscaped = 200
)

// aliasOf returns the preferred alias for a rest. If that name is taken, freeAlias adds a hyphen and a number.
func aliasOf(rest string) string {
	var name strings.Builder
	name.WriteString(aliasPrefix)
	for _, r := range rest {
		switch {
		case name.Len() >= maxEscaped:
			fmt.Fprintf(&name, "%%%%%.8x", sha256.Sum256([]byte(rest))) // "%%" and 8 bytes of the hash, in hex
			return name.String()
		case r == '/' || r == '%' || unicode.IsControl(r):
			for _, b := range []byte(string(r)) {
				fmt.Fprintf(&name, "%%%02X", b)
			}
		default:
			name.WriteRune(r)
		}
	}
	return name.String()
}

// slashRestUnder returns the object.slashRest of n if name is an alias for that rest, else "".
func (n *Inode) slashRestUnder(name string) string {
	if !strings.HasPrefix(name, aliasPrefix) {
		return ""
	}
	slashRest := n.getObject().slashRest
	if slashRest == "" {
		return ""
	}
	suffix, isAlias := strings.CutPrefix(name, aliasOf(slashRest[1:]))
	if isAlias && (suffix == "" || suffix[0] == '-') { // freeAlias may have added a hyphen and a number
		return slashRest
	}
	return ""
}

// rest returns the key of n as seen from its directory. The key of a directory ends in a slash.
func (n *Inode) rest() string {
	if n.Directory {
		return n.Name + "/"
	}
	return n.KeyUnder(n.Name)
}

// IsFolder tells whether n is an S3 folder object: the empty file that stores a key like "a/" inside directory
// a.
func (n *Inode) IsFolder() bool { return n.Name == aliasPrefix && n.Size == 0 && n.rest() == "" }

// Aliases calls fn, until it returns false, with each file whose name begins with aliasPrefix and sorts behind
// after. The directory may be in a snapshot. If such a name is not really an alias, fn gets the name itself as
// the rest.
func (t *Tree) Aliases(path dfs.Path, after string, fn func(name, rest string) bool) error {
	dir, err := t.ResolveDirectory(path)
	if err != nil {
		return err
	}
	const beforeAliases = "~s3}\xff" // sorts just before every name with aliasPrefix
	t.List(dir, max(after, beforeAliases), func(n Ref) bool {
		if !strings.HasPrefix(n.Name, aliasPrefix) {
			return false
		}
		return n.Directory || fn(n.Name, n.rest())
	})
	return nil
}

// fileOf returns the file that stores a rest in a directory, or nil. That is the file named rest, unless its name
// is an alias for another rest; or else the file whose alias stands for this rest.
func (t *Tree) fileOf(dir uint64, rest string) *Inode {
	if n := t.Child(dir, rest); n.isObject() && n.slashRestUnder(rest) == "" {
		return n
	}
	if n := t.byKey.prefixed.first(dir, rest, math.MaxUint64); n.isObject() {
		return n
	}
	return nil
}

// freeAlias returns an alias for a rest that is free in the directory, and differs from the name avoided.
func (t *Tree) freeAlias(dir uint64, rest, avoided string) string {
	first := aliasOf(rest)
	name := first
	for number := t.NextID; name == avoided || t.Child(dir, name) != nil; number++ {
		name = first + "-" + strconv.FormatUint(number, 36)
	}
	return name
}

// KeyOf returns the key of a record that is in or below the directory bucket, or is a noncurrent
// version.
func (t *Tree) KeyOf(bucket uint64, n *Inode) string {
	if v := n.asNoncurrent(); v != nil {
		return v.key
	}
	return t.prefixOf(bucket, n.Parent) + n.rest()
}

// prefixOf returns what the keys in dir begin with, as seen from top.
func (t *Tree) prefixOf(top, dir uint64) string {
	names := []string{""} // ends up last, and gives the trailing slash
	for n, ok := t.dirs.Get(dir); ok && n.ID != top; n, ok = t.dirs.Get(n.Parent) {
		names = append(names, n.Name)
	}
	slices.Reverse(names)
	return strings.Join(names, "/")
}

// Slot is where the object with a key is, or would be. It is good until the tree changes.
type Slot struct {
	Top     uint64   // the directory that the key is relative to
	Dir     dfs.Path // the directory that holds the object; it may be missing
	Rest    string   // the part of the key below Dir
	Current *Inode   // the object: a file, or Dir itself for a key that ends in a slash; nil for none
	Blocker *Inode   // a file or a symbolic link that has the name of the first missing directory

	deepest    uint64   // the deepest directory on the way to Dir that exists
	missing    []string // the names from there down to Dir; nil if Dir exists
	restIsName bool     // Rest is valid as the name of a file
	bucket     *bucket  // the versioned bucket that the slot is in, or nil; it may lie above or below Top
	key        string   // the key relative to that bucket
}

// Bucket finds the directory at path. Errors: dfs.NoSuchBucket, dfs.IsSymlink.
func (t *Tree) Bucket(path dfs.Path) (*Inode, error) {
	dir, err := t.Directory(path)
	if err != nil && dfs.CodeOf(err) != dfs.IsSymlink {
		return nil, dfs.Errorf(dfs.NoSuchBucket, "there is no bucket %s", path)
	}
	return dir, err
}

// Locate finds the slot of a key below a directory. Errors: those of Bucket.
func (t *Tree) Locate(top dfs.Path, key string) (s Slot, _ error) {
	dir, err := t.Bucket(top)
	if err != nil {
		return s, err
	}
	s.Top = dir.ID
	s.Dir, s.Rest = dfs.SplitKey(top, key)
	s.restIsName = dfs.IsKeyName(s.Rest, s.Dir == top)
	// Descend through the directories of the key as far as they exist. Each name in remaining ends in a slash.
	for remaining := key[:len(key)-len(s.Rest)]; remaining != ""; {
		name, below, _ := strings.Cut(remaining, "/")
		next := t.Child(dir.ID, name)
		if next == nil || !next.Directory {
			s.Blocker = next
			s.missing = strings.Split(remaining[:len(remaining)-1], "/")
			break
		}
		dir, remaining = next, below
	}
	s.deepest = dir.ID
	s.bucket = t.bucketAt(Location{deepest: dir.ID, Missing: s.missing})
	if s.bucket != nil {
		s.key = t.keyAt(s.bucket, dir.ID, s.missing, s.Rest)
	}
	if s.missing == nil {
		s.Current = t.fileOf(dir.ID, s.Rest)
		if s.Current == nil && t.directoryIsObject(&s, dir) {
			s.Current = dir
		}
	}
	return s, nil
}

// directoryIsObject tells whether dir, the Dir of a slot, is itself the object of that slot. Only a directory that
// was made on purpose can be, and only for a key that ends in a slash. The bucket itself has no key.
func (t *Tree) directoryIsObject(s *Slot, dir *Inode) bool {
	if s.Rest != "" || dir.Implicit || dir.ID == s.Top {
		return false
	}
	if s.bucket == nil {
		return true
	}
	return dir.ID != s.bucket.dir && t.standsForKey(dir, s.bucket, s.key)
}

// keyAt returns the key in a bucket for a rest in a directory that may be missing.
func (t *Tree) keyAt(b *bucket, deepest uint64, missing []string, rest string) string {
	return t.prefixOf(b.dir, deepest) + strings.Join(append(slices.Clip(missing), rest), "/")
}

// standsForKey tells whether a directory is an object: it was put through S3, and no file or
// version has taken over its key. The bucket may be nil.
func (t *Tree) standsForKey(dir *Inode, b *bucket, key string) bool {
	_, putThroughS3 := dir.Attributes().Get(dfs.AttrETag)
	if !putThroughS3 || dir.Implicit {
		return false
	}
	if folderObject := t.fileOf(dir.ID, ""); folderObject != nil {
		return false
	}
	return b == nil || t.byKey.versions.first(b.dir, key, math.MaxUint64) == nil
}

// Missing returns how many directories are missing above the slot.
func (s *Slot) Missing() int { return len(s.missing) }

// BlockerPath returns the path of the Blocker.
func (s *Slot) BlockerPath() dfs.Path {
	path := s.Dir
	for range len(s.missing) - 1 {
		path = path.Parent()
	}
	return path
}

// Claim returns the place and the path for a new file in a slot, and chooses an alias if the file needs one. It
// changes nothing. If the slot has a Blocker, the caller must call Clear before Supersede. Errors:
// dfs.IsSymlink, and dfs.Invalid for a path that would be too long.
func (t *Tree) Claim(s *Slot) (at Location, path dfs.Path, err error) {
	at = Location{deepest: s.deepest, Missing: s.missing, name: s.Rest, byKey: true}
	dir := uint64(0) // no directory has this ID, so it stands for a missing one, in which every name is free
	if s.missing == nil {
		dir = s.deepest
	}
	if s.Current.isObject() {
		at.Old = s.Current
	}
	occupant := t.Child(dir, s.Rest)
	nameTaken := occupant != nil && occupant != at.Old
	if !s.restIsName || nameTaken { // the file needs an alias
		at.slashRest = "/" + s.Rest
		if at.Old != nil {
			at.name = at.Old.Name // it takes over the alias of the object that it replaces
		} else {
			at.name = t.freeAlias(dir, s.Rest, "")
		}
	}
	switch {
	case s.Blocker == nil: // nothing is in the way
	case s.Blocker.Symlink:
		return at, path, isSymlink(s.BlockerPath().String())
	case len(s.Dir.String())+1+dfs.MaxNameLength > dfs.MaxPathLength:
		// Clear would rename the Blocker to an alias, which might make its path too long.
		return at, path, notDirectory(s.Blocker, s.BlockerPath().String())
	}
	path, err = s.Dir.Join(at.name)
	return at, path, err
}

// Clear renames the Blocker of a claimed slot to an alias, and returns the alias. For example, putting the key
// "a/b" moves the file "a" aside, so that the directory "a" can be made. The file keeps its key.
func (t *Tree) Clear(s *Slot) string {
	n, rest := s.Blocker, s.Blocker.rest()
	name := t.freeAlias(n.Parent, rest, n.Name)
	aliased := t.changeObject(n, func(o *object) { o.slashRest = "/" + rest })
	t.rename(aliased, name)
	return name
}

// Unalias undoes Clear once the name is free again: the file with that key gets its plain name back. It returns
// the alias that the file had, or "" if nothing was renamed.
func (t *Tree) Unalias(dir uint64, name string) string {
	n := t.fileOf(dir, name)
	if n == nil || t.Child(dir, name) != nil {
		return ""
	}
	ordinary := t.changeObject(n, func(o *object) { o.slashRest = "" })
	t.rename(ordinary, name)
	return n.Name
}

// rename changes the name of a file and not its key, so it makes no version.
func (t *Tree) rename(n *Inode, name string) {
	t.move(n, n.Parent, strings.Clone(name))
	t.namesChanged(n.Parent)
	t.widen(n.Parent, Extent{}.Under(name))
}

// changeObject applies change to the S3 fields of a file, and returns the file's record as it is afterwards.
func (t *Tree) changeObject(n *Inode, change func(*object)) *Inode {
	o := n.getObject()
	change(&o)
	if o == n.getObject() {
		return n
	}
	if n.ID == 0 { // a new inode is not in the tree yet, so it may be changed in place
		n.setObject(o)
		return n
	}
	changed := *n
	changed.setObject(o)
	if n.Linked() { // change this record only, so that the file's other names keep their keys
		t.Update(n, &changed)
	} else {
		t.Modify(n, &changed)
	}
	return t.Child(n.Parent, n.Name)
}
