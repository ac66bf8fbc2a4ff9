package dfs

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Printable returns text as it may be shown to people, on a terminal, in a log
// or in a message: what would move the cursor, turn the direction of the line
// round, begin another line or not be seen at all is written as Go writes it in
// a literal, \n or \u202e, and bytes that are no UTF-8 as \xff. Everything else
// stays, and so does text that was made printable before. It is for the eye alone:
// a backslash stays one, so that two names may be shown alike.
func Printable(text string) string {
	first := firstHidden(text)
	if first == len(text) {
		return text
	}
	var shown strings.Builder
	shown.Grow(len(text) + 16) // room for a few escapes
	shown.WriteString(text[:first])
	for i := first; i < len(text); {
		r, width := utf8.DecodeRuneInString(text[i:])
		switch {
		case r == utf8.RuneError && width == 1: // a byte that is not UTF-8
			fmt.Fprintf(&shown, `\x%02x`, text[i])
		case !hidden(r):
			shown.WriteRune(r)
		default:
			shown.WriteString(escape(r))
		}
		i += width
	}
	return shown.String()
}

// PrintableJSON returns a JSON text that means the same and can be shown: what
// Printable would escape is written as JSON escapes it, \u202e. Space between its
// parts stays.
func PrintableJSON(text []byte) []byte {
	first := 0
	for first < len(text) && text[first] <= '~' { // JSON has escaped the control characters below ' ' already
		first++
	}
	if first == len(text) {
		return text
	}
	shown := append(make([]byte, 0, len(text)+16), text[:first]...)
	for i := first; i < len(text); {
		r, width := utf8.DecodeRune(text[i:])
		switch {
		case r <= '~' || !hidden(r):
			shown = append(shown, text[i:i+width]...)
		case r > 0xffff: // JSON needs a surrogate pair
			high, low := utf16.EncodeRune(r)
			shown = fmt.Appendf(shown, `\u%04x\u%04x`, high, low)
		default:
			shown = fmt.Appendf(shown, `\u%04x`, r)
		}
		i += width
	}
	return shown
}

// firstHidden returns where the first character lies that is not to be shown as
// it is, len(text) for none.
func firstHidden(text string) int {
	for i := 0; i < len(text); {
		if c := text[i]; c >= ' ' && c <= '~' {
			i++
			continue
		}
		r, width := utf8.DecodeRuneInString(text[i:])
		if r == utf8.RuneError && width == 1 || hidden(r) {
			return i
		}
		i += width
	}
	return len(text)
}

// hidden tells whether a character does something else than to be seen: the
// control characters, format characters (direction, zero width, tags), ends of
// lines and paragraphs, and all others that Unicode has ignored when displayed.
func hidden(r rune) bool {
	return unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp, unicode.Co, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point)
}

func escape(r rune) string {
	switch {
	case r == '\n':
		return `\n`
	case r == '\r':
		return `\r`
	case r == '\t':
		return `\t`
	case r < utf8.RuneSelf:
		return fmt.Sprintf(`\x%02x`, r)
	case r > 0xffff:
		return fmt.Sprintf(`\U%08x`, r)
	}
	return fmt.Sprintf(`\u%04x`, r)
}
