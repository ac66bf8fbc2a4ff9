package files

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// characterClasses translates the classes of fnmatch(3) for a UTF-8 locale.
var characterClasses = map[string]string{
	"alnum": `\pL0-9`, "alpha": `\pL`, "lower": `\p{Ll}`, "upper": `\p{Lu}`,
	"blank": "[:blank:]", "cntrl": "[:cntrl:]", "digit": "[:digit:]", "graph": `\pL\pM\pN\pP\pS`,
	"print": `\pL\pM\pN\pP\pS\p{Zs}`, "punct": `\pP\pS`, "space": "[:space:]", "xdigit": "[:xdigit:]",
}

// compileWildcard translates a pattern of fnmatch(3), in which * and ? also match a slash and a
// leading dot. Unlike path.Match it knows [!x], []x], [x-] and [[:digit:]], and takes a [ without
// a ] literally. It refuses a pattern that can match nothing.
func compileWildcard(pattern string, ignoreCase bool) (*regexp.Regexp, error) {
	var out strings.Builder
	if ignoreCase {
		out.WriteString("(?i)")
	}
	out.WriteString(`(?s)\A`)
	for rest := []rune(pattern); len(rest) > 0; {
		char := rest[0]
		rest = rest[1:]
		piece := regexp.QuoteMeta(string(char))
		switch char {
		case '*':
			piece = ".*"
		case '?':
			piece = "."
		case '\\':
			if len(rest) == 0 {
				return nil, errors.New(`it ends in a backslash; write \\ to match one`)
			}
			piece = regexp.QuoteMeta(string(rest[0]))
			rest = rest[1:]
		case '[':
			set, length, err := compileSet(rest)
			if err != nil {
				return nil, err
			}
			if length > 0 { // otherwise the [ stays a literal
				piece = set
				rest = rest[length:]
			}
		}
		out.WriteString(piece)
	}
	return regexp.Compile(out.String() + `\z`)
}

// compileSet translates the text after a [ into a character class of regexp. length is how many characters of the
// text the set takes, or 0 if no ] closes it. The [ is then a literal, so an error in the set is kept in err, and
// returned only when the ] is found.
func compileSet(text []rune) (set string, length int, err error) {
	i, set := 0, "["
	if len(text) > 0 && (text[0] == '!' || text[0] == '^') {
		i, set = 1, "[^"
	}
	next := func() rune { // consumes one character, which may be escaped
		if text[i] == '\\' && i+1 < len(text) {
			i++
		}
		i++
		return text[i-1]
	}
	for first := i; i < len(text); {
		if text[i] == ']' && i > first { // a ] in first place is a member of the set
			return set + "]", i + 1, err
		}
		if name, ok := className(text[i:]); ok {
			if characterClasses[name] == "" {
				err = fmt.Errorf("there is no character class [:%s:]", name)
			}
			set += characterClasses[name]
			i += len("[::]") + len(name)
			continue
		}
		low := next()
		high := low
		isRange := i+1 < len(text) && text[i] == '-' && text[i+1] != ']' // a - in last place is a member of the set
		if isRange {
			i++
			high = next()
		}
		if high < low {
			err = fmt.Errorf(`the range %c-%c is reversed; write \[ to match a bracket`, low, high)
		}
		set += fmt.Sprintf(`\x{%x}-\x{%x}`, low, high)
	}
	return "", 0, nil
}

// className returns "digit" for a text that begins with "[:digit:]".
func className(text []rune) (string, bool) {
	if len(text) < 2 || text[0] != '[' || text[1] != ':' {
		return "", false
	}
	end := 2
	for end < len(text) && 'a' <= text[end] && text[end] <= 'z' {
		end++
	}
	closed := end+1 < len(text) && text[end] == ':' && text[end+1] == ']'
	return string(text[2:end]), closed
}
