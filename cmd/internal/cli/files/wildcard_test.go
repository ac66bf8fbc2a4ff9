package files

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestWildcard(t *testing.T) {
	for _, test := range []struct{ pattern, matches, other string }{
		{"*.log", "a/.b.log", "a.logs"}, {"?", "é", "ab"}, {"[!a]", "b", "a"}, {"[]a]", "]", "b"}, {"[a-]", "-", "b"},
		{"a[", "a[", "a"}, {"[!]", "[!]", "a"}, {`[\]]`, "]", `\`}, {`\*`, "*", "a"}, {"[[:upper:]1]", "É", "e"}, {"{a,b}", "{a,b}", "a"}, {"a.b", "a.b", "axb"},
	} {
		if re, err := compileWildcard(test.pattern, false); err != nil || !re.MatchString(test.matches) || re.MatchString(test.other) {
			t.Errorf("%q became %v, %v; it should match %q and not %q", test.pattern, re, err, test.matches, test.other)
		}
	}
	for _, pattern := range []string{`a\`, "[z-a]", "[[:number:]]"} {
		if re, err := compileWildcard(pattern, false); err == nil {
			t.Errorf("%q can match nothing, and became %v", pattern, re)
		}
	}
}

// Any text compiles or is refused without a panic, and matches itself once it is escaped.
func FuzzWildcard(f *testing.F) {
	for _, seed := range []string{"", "[", "[[:", `[\`, "[a-", `[a-\`, "[!]-[:alpha:]]*?"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = compileWildcard(text, true)
		escaped := strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`).Replace(text)
		if re, err := compileWildcard(escaped, false); utf8.ValidString(text) && (err != nil || !re.MatchString(text)) {
			t.Errorf("%q does not match %q: %v", escaped, text, err)
		}
	})
}
