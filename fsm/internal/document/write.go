package document

import (
	"encoding/json"
	"strconv"
	"unicode/utf8"
)

// The texts are those that encoding/json would write.

func appendNumber[T integer](b []byte, v T) []byte {
	if v < 0 {
		return strconv.AppendInt(b, int64(v), 10)
	}
	return strconv.AppendUint(b, uint64(v), 10)
}

// appendHex appends v as a quoted string of hexadecimal digits, padded with zeros. digits is at most 16.
func appendHex(b []byte, v uint64, digits int) []byte {
	b = append(b, "\"0000000000000000"[:1+digits]...)
	text := b[len(b)-digits:]
	for i := digits - 1; i >= 0 && v != 0; i-- {
		text[i] = "0123456789abcdef"[v&15]
		v >>= 4
	}
	return append(b, '"')
}

func appendText(b []byte, s string) []byte {
	if !plain(s) {
		return appendEscaped(b, s)
	}
	return append(append(append(b, '"'), s...), '"')
}

// plain tells whether s stands in JSON as it is.
func plain(s string) bool {
	for i := range len(s) {
		switch c := s[i]; {
		case c < ' ', c == '"', c == '\\', c == '<', c == '>', c == '&', c >= utf8.RuneSelf:
			return false
		}
	}
	return true
}

// appendEscaped is for the few strings that need more than quotes.
func appendEscaped(b []byte, s string) []byte {
	quoted, err := json.Marshal(s)
	if err != nil { // Marshal accepts every string
		return append(b, `""`...)
	}
	return append(b, quoted...)
}
