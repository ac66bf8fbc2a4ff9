package textfile

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Decode returns the text of a file in UTF-8, or in UTF-16 with a byte order mark. It drops the
// mark, and turns CRLF into LF. It keeps other bytes that are not UTF-8: they may be file names.
// Errors: dfs.Invalid, which quotes nothing of the text.
func Decode(content []byte) (string, error) {
	hasMark := func(littleEndian, bigEndian string) bool {
		return bytes.HasPrefix(content, []byte(littleEndian)) || bytes.HasPrefix(content, []byte(bigEndian))
	}
	if hasMark("\xff\xfe\x00\x00", "\x00\x00\xfe\xff") {
		return "", dfs.Errorf(dfs.Invalid, "the encoding is UTF-32; save the text as UTF-8")
	}
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), content)
	// The decoder does not fail on damaged UTF-16, but writes U+FFFD in its place.
	if err != nil || hasMark("\xff\xfe", "\xfe\xff") && bytes.ContainsRune(text, utf8.RuneError) {
		return "", dfs.Errorf(dfs.Invalid, "the text starts with a UTF-16 byte order mark but is not valid UTF-16; save it as UTF-8")
	}
	return strings.ReplaceAll(string(text), "\r\n", "\n"), nil
}

// TrimMark drops a byte order mark from text that is UTF-8 already, and changes nothing else. It is
// for a part of a request that a client has filled from a file, and for a line of joined files.
func TrimMark[T string | []byte](text T) T {
	return T(strings.TrimPrefix(string(text), "\ufeff"))
}
