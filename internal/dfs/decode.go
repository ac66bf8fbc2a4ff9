package dfs

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"strings"
	"unicode"
	"unicode/utf16"
)

// DecodeText returns the content of a text file as editors and shells save it: as it is, as UTF-8
// with a byte order mark, or as UTF-16 with one, which PowerShell writes. The mark is dropped and
// CRLF becomes LF. Without a mark, bytes that are not UTF-8 are kept: they may be file names.
// Errors: Invalid, which quotes nothing of the text.
func DecodeText(content []byte) (text string, err error) {
	starts := func(mark string) bool { return bytes.HasPrefix(content, []byte(mark)) }
	switch {
	case starts("\xff\xfe\x00\x00"), starts("\x00\x00\xfe\xff"):
		err = Errorf(Invalid, "the encoding is UTF-32; save the text as UTF-8")
	case starts("\xff\xfe"):
		text, err = decodeUTF16(content[2:], binary.LittleEndian)
	case starts("\xfe\xff"):
		text, err = decodeUTF16(content[2:], binary.BigEndian)
	default:
		text = strings.TrimPrefix(string(content), "\ufeff")
	}
	return strings.ReplaceAll(text, "\r\n", "\n"), err
}

func decodeUTF16(content []byte, order binary.ByteOrder) (string, error) {
	var text strings.Builder
	for len(content) >= 2 {
		r, width := rune(order.Uint16(content)), 2
		if utf16.IsSurrogate(r) {
			if len(content) < 4 {
				break
			}
			if r, width = utf16.DecodeRune(r, rune(order.Uint16(content[2:]))), 4; r == unicode.ReplacementChar {
				break
			}
		}
		text.WriteRune(r)
		content = content[width:]
	}
	if len(content) > 0 {
		return "", Errorf(Invalid, "the text starts with a UTF-16 byte order mark but is not valid UTF-16; save it as UTF-8")
	}
	return text.String(), nil
}

// CheckJSON names the line and the cause if a text is no JSON. The decoder's words may change with Go's
// version, so the state machine must not use it. Errors: Invalid.
func CheckJSON(text string) error {
	var syntax *json.SyntaxError
	if !errors.As(json.Unmarshal([]byte(text), new(json.RawMessage)), &syntax) {
		return nil
	}
	read := text[:min(int(syntax.Offset), len(text))] // it ends with the byte that is wrong
	before := strings.TrimRight(read[:max(0, len(read)-1)], " \t\r\n")
	if strings.HasSuffix(before, ",") && strings.ContainsAny(read[len(before):], "]},") {
		return Errorf(Invalid, "line %d has a comma too many", 1+strings.Count(before, "\n"))
	}
	return Errorf(Invalid, "in line %d, %v", 1+strings.Count(strings.TrimRight(read, "\n"), "\n"), syntax)
}
