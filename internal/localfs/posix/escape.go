package posix

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The names of Linux are any bytes, and those of a cluster are UTF-8 without control characters.
//
// A name that the cluster accepts is stored as it is. Any other becomes "~xHASH~TEXT": TEXT is the name
// with %XX for each offending byte and for '%', and HASH is 64 bits of its SHA-256. A stored name is
// decoded only if encoding the result gives it back, so a name that only looks escaped stays as it is.

const (
	escapeMarker = "~x"
	headerLength = len(escapeMarker) + 16 + len("~") // "~xHASH~"; HASH has 16 digits
	cutMark      = "%%"                              // ends a TEXT that was cut to fit
)

// EscapeName returns the stored form of a name. If that had to be cut, Unescape cannot reverse it; see LongName.
func EscapeName(name string) string {
	acceptable := utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl)
	if acceptable && Unescape(name) == name { // a name that Unescape would change needs escaping itself
		return name
	}
	return encodeName(name)
}

// EscapePath is EscapeName for each name of a path.
func EscapePath(path string) string { return eachName(path, EscapeName) }

// encodeName returns "~xHASH~TEXT" for a name. If that is too long, it cuts TEXT and appends cutMark.
func encodeName(name string) string {
	stored := escapeMarker + nameHash(name) + "~" + percentEncode(name)
	if len(stored) <= dfs.MaxNameLength {
		return stored
	}
	return strings.ToValidUTF8(stored[:dfs.MaxNameLength-len(cutMark)], "") + cutMark
}

func nameHash(name string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(name))) }

func percentEncode(name string) string {
	var text strings.Builder
	for name != "" {
		r, size := utf8.DecodeRuneInString(name)
		if r == utf8.RuneError || r == '%' || r == '/' || unicode.IsControl(r) {
			size = 1 // escape byte by byte
			fmt.Fprintf(&text, "%%%02X", name[0])
		} else {
			text.WriteRune(r)
		}
		name = name[size:]
	}
	return text.String()
}

func hasHeader(stored string) bool {
	return len(stored) > headerLength && strings.HasPrefix(stored, escapeMarker)
}

// Unescape reverses EscapeName, and returns every other text as it is.
func Unescape(stored string) string {
	if !hasHeader(stored) {
		return stored
	}
	return decodeVerified(stored, stored[headerLength:])
}

// decodeVerified percent-decodes text, and returns the result if it is a name that EscapeName turns into stored.
// Otherwise stored only looks escaped, and is returned as it is.
func decodeVerified(stored, text string) string {
	name, err := url.PathUnescape(text)
	possible := err == nil && len(name) <= dfs.MaxNameLength && !strings.ContainsAny(name, "/\x00")
	if possible && EscapeName(name) == stored {
		return name
	}
	return stored
}

// LongName returns the attribute that keeps the full name of a file whose stored name is cut. For any other name,
// both results are "".
func LongName(name string) (attribute, value string) {
	if Unescape(EscapeName(name)) == name {
		return "", ""
	}
	return dfs.AttrLongNamePrefix + nameHash(name), percentEncode(name)
}

// AttributeReader looks up the attributes of a file.
type AttributeReader interface {
	Get(name string) (string, bool)
}

// UnescapeName is Unescape that also restores a name that was cut, from the file's attribute of LongName.
func UnescapeName(stored string, attributes AttributeReader) string {
	if !hasHeader(stored) || !strings.HasSuffix(stored, cutMark) {
		return Unescape(stored)
	}
	hash := stored[len(escapeMarker) : headerLength-1]
	text, _ := attributes.Get(dfs.AttrLongNamePrefix + hash)
	return decodeVerified(stored, text)
}

// EscapeTarget returns the stored form of the target of a symbolic link. Its names are mapped one by one, so
// that other clients can follow the link. If Unescape cannot recover the target from that form, long encodes the
// full target, and the caller must store it in the attribute dfs.AttrLongTarget. Otherwise long is "".
func EscapeTarget(target string) (stored, long string) {
	stored = EscapePath(target)
	if len(stored) > dfs.MaxPathLength {
		stored = encodeName(target)
	}
	if eachName(stored, Unescape) != target {
		long = percentEncode(target)
	}
	return stored, long
}

// UnescapeTarget reverses EscapeTarget.
func UnescapeTarget(stored string, attributes AttributeReader) string {
	if long, ok := attributes.Get(dfs.AttrLongTarget); ok {
		target, err := url.PathUnescape(long)
		escaped, _ := EscapeTarget(target)
		if err == nil && escaped == stored { // ignore an attribute that does not belong to this target
			return target
		}
	}
	return eachName(stored, Unescape)
}

func eachName(path string, change func(string) string) string {
	names := strings.Split(path, "/")
	for i, name := range names {
		names[i] = change(name)
	}
	return strings.Join(names, "/")
}
