package dfs

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Printable returns text in a form that is safe to show on a terminal, in a log or in a message. It escapes the
// characters that are invisible, move the cursor, reverse the direction of the text or begin another line. They are
// written as in a Go literal, like \n or \u202e, and bytes that are not UTF-8 like \xff.
//
// Backslashes are not escaped. So a second call changes nothing, but two different names may look alike: use the
// result only for display.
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

// PrintableJSON returns an equivalent JSON text that is safe to show. The characters that Printable would escape become
// JSON escapes like \u202e. White space between tokens is kept.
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

// firstHidden returns the index of the first character that Printable must escape, or len(text) if there is none.
func firstHidden(text string) int {
	for i := 0; i < len(text); {
		if c := text[i]; c >= ' ' && c <= '~' {
			i++
			continue
		}
		r, width := utf8.DecodeRuneInString(text[i:])
		invalidUTF8 := r == utf8.RuneError && width == 1
		if invalidUTF8 || hidden(r) {
			return i
		}
		i += width
	}
	return len(text)
}

// hidden tells whether a character has no glyph of its own: control characters, format characters (direction, zero
// width, tags), line and paragraph separators, private-use characters, and those that Unicode ignores in display.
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
