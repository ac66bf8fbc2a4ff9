package textfile

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Decode returns the content of a file as UTF-8. The file is in UTF-8, or in UTF-16 with a byte order mark. Decode
// drops a mark, and turns CRLF into LF. It keeps bytes that are not valid UTF-8, since they may be file names.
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
	damagedUTF16 := hasMark("\xff\xfe", "\xfe\xff") && bytes.ContainsRune(text, utf8.RuneError)
	if err != nil || damagedUTF16 {
		return "", dfs.Errorf(dfs.Invalid, "the text starts with a UTF-16 byte order mark but is not valid UTF-16; save it as UTF-8")
	}
	return strings.ReplaceAll(string(text), "\r\n", "\n"), nil
}

// TrimMark drops a leading byte order mark from UTF-8 text, and changes nothing else. It is for text that is no whole
// file: a field of a request that a client has filled from a file, or a line of concatenated files.
func TrimMark[T string | []byte](text T) T {
	return T(strings.TrimPrefix(string(text), "\ufeff"))
}
