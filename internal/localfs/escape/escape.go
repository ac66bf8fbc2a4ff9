package escape

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	marker       = "~x"
	headerLength = len(marker) + 16 + len("~")
	cutMark      = "%%" // ends a TEXT that was cut to fit
)

// Name returns the stored form of a name. If that had to be cut, Decode cannot reverse it; see Long.
func Name(name string) string {
	acceptable := utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl)
	if acceptable && Decode(name) == name {
		return name
	}
	return encode(name)
}

// Path is Name for each name of a path.
func Path(path string) string { return eachName(path, Name) }

func encode(name string) string {
	stored := marker + hash(name) + "~" + percent(name)
	if len(stored) <= dfs.MaxNameLength {
		return stored
	}
	return strings.ToValidUTF8(stored[:dfs.MaxNameLength-len(cutMark)], "") + cutMark
}

func hash(name string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(name))) }

func percent(name string) string {
	var text strings.Builder
	for name != "" {
		r, size := utf8.DecodeRuneInString(name)
		if r == utf8.RuneError || r == '%' || r == '/' || unicode.IsControl(r) {
			size = 1
			fmt.Fprintf(&text, "%%%02X", name[0])
		} else {
			text.WriteRune(r)
		}
		name = name[size:]
	}
	return text.String()
}

func hasHeader(stored string) bool {
	return len(stored) > headerLength && strings.HasPrefix(stored, marker)
}

// Decode reverses Name, and returns every other text as it is.
func Decode(stored string) string {
	if !hasHeader(stored) {
		return stored
	}
	return verified(stored, stored[headerLength:])
}

// verified returns the name that text spells if stored is its stored form, and else stored.
func verified(stored, text string) string {
	name, err := url.PathUnescape(text)
	possible := err == nil && len(name) <= dfs.MaxNameLength && !strings.ContainsAny(name, "/\x00")
	if possible && Name(name) == stored {
		return name
	}
	return stored
}

// Long returns the attribute that a file needs if its stored name is cut; else attribute is "".
func Long(name string) (attribute, value string) {
	if Decode(Name(name)) == name {
		return "", ""
	}
	return dfs.AttrLongNamePrefix + hash(name), percent(name)
}

// Attributes are those of a file.
type Attributes interface {
	Get(name string) (string, bool)
}

// DecodeName is Decode that also knows the long names of a file.
func DecodeName(stored string, of Attributes) string {
	if !hasHeader(stored) || !strings.HasSuffix(stored, cutMark) {
		return Decode(stored)
	}
	text, _ := of.Get(dfs.AttrLongNamePrefix + stored[len(marker):headerLength-1])
	return verified(stored, text)
}

// Target returns the stored form of the target of a symbolic link. Its names are mapped one by one, so
// that other clients can follow the link. Unless long is "", the link needs it as dfs.AttrLongTarget.
func Target(target string) (stored, long string) {
	stored = Path(target)
	if len(stored) > dfs.MaxPathLength {
		stored = encode(target)
	}
	if eachName(stored, Decode) != target {
		long = percent(target)
	}
	return stored, long
}

// DecodeTarget reverses Target.
func DecodeTarget(stored string, of Attributes) string {
	if long, ok := of.Get(dfs.AttrLongTarget); ok {
		target, err := url.PathUnescape(long)
		if again, _ := Target(target); err == nil && again == stored {
			return target
		}
	}
	return eachName(stored, Decode)
}

func eachName(path string, change func(string) string) string {
	names := strings.Split(path, "/")
	for i, name := range names {
		names[i] = change(name)
	}
	return strings.Join(names, "/")
}
