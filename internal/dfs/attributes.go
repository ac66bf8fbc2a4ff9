package dfs

import (
	"bytes"
	"encoding/json"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// Limits of attributes.
const (
	MaxAttributes     = 256      // of one file or directory
	MaxAttributeBytes = 64 << 10 // of all names and values together, plus 2 bytes per attribute
)

// Attributes with a meaning. All other names are the user's.
const (
	AttrMode   = "mode"    // permission bits in octal; see Attributes.Private
	AttrMTime  = "mtime"   // RFC 3339; shown in place of the time of the commit
	AttrTarget = "symlink" // where a symbolic link leads; nobody can set or remove it
	AttrCORS   = "s3-cors" // of a bucket: which web pages may use it, as XML

	AttrEncryption = "s3-encryption" // of a bucket: its default encryption
)

// BoundToContent tells whether an attribute is wrong once the content has changed.
func BoundToContent(name string) bool {
	return name == AttrMTime || name == "etag" || strings.HasPrefix(name, "content-") || strings.HasPrefix(name, "checksum-")
}

// Attributes are the named values of a file or directory. They are packed into one string, which takes little memory
// and is immutable: sorted by name, with a NUL after each name and each value. In JSON they are an object.
type Attributes string

// NewAttributes checks and packs attributes. Errors: Invalid, TooLarge.
func NewAttributes(all map[string]string) (Attributes, error) {
	var packed strings.Builder
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if err := checkAttribute(name, all[name]); err != nil {
			return "", err
		}
		packed.WriteString(name + "\x00" + all[name] + "\x00")
	}
	if len(all) > MaxAttributes || packed.Len() > MaxAttributeBytes {
		return "", Errorf(TooLarge, "%d attributes of %d bytes are too much: a file may have %d, of %d bytes together", len(all), packed.Len(), MaxAttributes, MaxAttributeBytes)
	}
	return Attributes(packed.String()), nil
}

func checkAttribute(name, value string) error {
	switch {
	case name == "" || !isPlainText(name, MaxNameLength):
		return Errorf(Invalid, "%.40q cannot name an attribute: choose 1 to %d bytes of UTF-8 without control characters", name, MaxNameLength)
	case !utf8.ValidString(value) || strings.Contains(value, "\x00"):
		return Errorf(Invalid, "the value of attribute %.40q must be UTF-8 without NUL; encode other bytes, in base64 for example", name)
	case name == AttrMode:
		if _, err := strconv.ParseUint(value, 8, 12); err != nil { // octal, and at most 7777
			return Errorf(Invalid, "%.40q is not a mode: write it in octal, like 644", value)
		}
	case name == AttrMTime:
		// Accept only what FormatTime writes: which other spellings time.Parse accepts may change with Go's version.
		if at, err := time.Parse(time.RFC3339Nano, value); err != nil || FormatTime(at) != value {
			return Errorf(Invalid, "%.40q is not a time: write it in UTC, like 2030-01-31T12:00:00Z", value)
		}
	}
	return nil
}

// FormatTime writes the value of AttrMTime.
func FormatTime(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

// Valid tells whether the string is well-formed, as a result of NewAttributes is.
func (a Attributes) Valid() bool {
	previous, count, length := "", 0, 0
	for name, value := range a.All() {
		if name <= previous || checkAttribute(name, value) != nil {
			return false
		}
		previous = name
		count++
		length += len(name) + len(value) + 2 // 2 for the NULs
	}
	return length == len(a) && length <= MaxAttributeBytes && count <= MaxAttributes
}

// All yields names and values, sorted by name.
func (a Attributes) All() iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		for rest := string(a); rest != ""; {
			var name, value string
			name, rest, _ = strings.Cut(rest, "\x00")
			value, rest, _ = strings.Cut(rest, "\x00")
			if !yield(name, value) {
				return
			}
		}
	}
}

// Get returns the value of an attribute, and whether it is there.
func (a Attributes) Get(wanted string) (string, bool) {
	for name, value := range a.All() {
		if name == wanted {
			return value, true
		}
	}
	return "", false
}

// MTime returns the modification time, in UTC: that in AttrMTime or, without the attribute, the time of the commit.
func (a Attributes) MTime(committed time.Time) time.Time {
	if text, ok := a.Get(AttrMTime); ok {
		mtime, _ := time.Parse(time.RFC3339Nano, text) // checkAttribute has validated it
		return mtime.UTC()
	}
	return committed.UTC()
}

// HasSettings tells whether a directory has attributes that govern what others store in it: a lifecycle, CORS rules
// or a storage policy. Putting such a directory at a path needs RightWrite there; RightAdd is not enough.
func (a Attributes) HasSettings() bool {
	_, lifecycle := a.Get(AttrLifecycle)
	_, cors := a.Get(AttrCORS)
	_, storage := a.Get(AttrStorage)
	return lifecycle || cors || storage
}

// Without returns all attributes except the named one.
func (a Attributes) Without(unwanted string) Attributes {
	return a.only(func(name string) bool { return name != unwanted })
}

// only returns the attributes whose names are wanted.
func (a Attributes) only(wanted func(name string) bool) Attributes {
	var rest strings.Builder
	for name, value := range a.All() {
		if wanted(name) {
			rest.WriteString(name + "\x00" + value + "\x00")
		}
	}
	return Attributes(rest.String())
}

// Change returns the attributes with some removed, and then others set. Errors: Invalid, TooLarge.
func (a Attributes) Change(set Attributes, remove []string) (Attributes, error) {
	if _, ok := set.Get(AttrTarget); ok || slices.Contains(remove, AttrTarget) {
		return "", Errorf(Invalid, "the attribute %q cannot be changed; make a new symbolic link", AttrTarget)
	}
	if a == "" {
		return set, nil
	}
	all := maps.Collect(a.All())
	for _, name := range remove {
		delete(all, name)
	}
	maps.Insert(all, set.All())
	return NewAttributes(all)
}

// OfContent returns the names of the attributes that a change of the content removes.
func (a Attributes) OfContent() (names []string) {
	for name := range a.All() {
		if BoundToContent(name) {
			names = append(names, name)
		}
	}
	return names
}

// MarshalJSON writes an object.
func (a Attributes) MarshalJSON() ([]byte, error) { return json.Marshal(maps.Collect(a.All())) }

// UnmarshalJSON reads an object of strings that has each name once.
func (a *Attributes) UnmarshalJSON(data []byte) (err error) {
	rejection := Errorf(Invalid, `attributes are an object of strings with each name once, like {"color":"red"}`)
	d := json.NewDecoder(bytes.NewReader(data))
	if begin, _ := d.Token(); begin != json.Delim('{') { // a token that fails is nil
		return rejection
	}
	all := make(map[string]string)
	for d.More() && len(all) <= MaxAttributes { // stops at one too many, which NewAttributes refuses
		nameToken, _ := d.Token()
		valueToken, _ := d.Token()
		name, _ := nameToken.(string)
		value, isString := valueToken.(string)
		if _, twice := all[name]; twice || !isString {
			return rejection
		}
		all[name] = value
	}
	*a, err = NewAttributes(all)
	return err
}
