package transfer

import (
	"path"
	"strings"
	"testing"
	"time"
)

// In these tests, paths are separated by spaces, and those of directories end in a slash.

func TestPatterns(t *testing.T) {
	for _, test := range []struct{ pattern, matches, misses string }{
		{"*.o", "a.o d/a.o .o d.o/", "a.oo a.o/b"},
		{"cache/", "cache/ a/cache/", "cache mycache/"},
		{"/cache", "cache cache/", "a/cache"},
		{"./cache", "cache", "a/cache"},
		{"conf/local.ini", "conf/local.ini a/conf/local.ini", "myconf/local.ini conf/localxini"},
		{"cache/*", "cache/a a/cache/b/", "cache/ cache/a/b"},
		{"cache/**", "cache/a a/cache/b/c", "cache/"},
		{"cache/***", "cache/ a/cache/b/c", "cache caches/"},
		{"**/conf", "conf a/b/conf", "myconf"},
		{"a**z", "az x/a/b/z", "ba/z"},
		{"build/**/*.o", "build/a.o build/x/y/a.o", "builda.o"},
		{"a?c", "abc aüc", "a/c ac"},
		{"x[!a-c]y", "xdy", "xby x/y"},
		{"[]a-]", "] a -", "b"},
		{`[a\-c]`, "a - c", "b"},
		{"[[:digit:]x]", "7 x", ": d"},
		{`r\[1].txt`, "r[1].txt", "r1.txt"},
		{"trip[2024]", "trip[2024] trip2", "trip"},
		{"*.{jpg,png}", "a.jpg a.png", "a.gif"},
		{"{12-ab}*", "{12-ab}.tmp", "12-ab"},
		{"a+(b)|c$", "a+(b)|c$", "ab c"},
		{"caf\xe9*", "caf\xe9.txt", "cafe.txt"},
		{"a*b", "a\nb", "a/b"},
	} {
		p, err := compilePattern(test.pattern)
		if err != nil {
			t.Errorf("%q: %v", test.pattern, err)
			continue
		}
		for want, keys := range map[bool]string{true: test.matches, false: test.misses} {
			for key := range strings.SplitSeq(keys, " ") {
				if got := p.matches(strings.CutSuffix(key, "/")); got != want {
					t.Errorf("%q matches %q: %v", test.pattern, key, got)
				}
			}
		}
	}
	for _, text := range []string{"", "/", ".", "./", "a//b", "../a", "a/./b", "[", "[z-a]", "[[:what:]]", strings.Repeat("a", maxPattern+1)} {
		if _, err := compilePattern(text); err == nil {
			t.Errorf("%.20q is accepted", text)
		}
	}
}

// Whatever is accepted as a pattern matches its own text.
func FuzzPattern(f *testing.F) {
	for _, seed := range []string{"*.o", "/a/**/b/", "a/***", "[!a-]", "{a,{b,c}}", `\`, "}a,b{", "[[:alpha:]]"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if p, err := compilePattern(text); err == nil && !p.matches(p.body, true) {
			t.Errorf("%q does not match %q", text, p.body)
		}
	})
}

func TestRules(t *testing.T) {
	const tree = "a.log keep.log plan docs/ docs/b.log docs/plan secret/ secret/c.log"
	for _, test := range []struct{ rules, files, says string }{
		{"-*.log", "plan docs/plan", ""},
		{"+*.log", "a.log keep.log docs/b.log secret/c.log", ""},
		{"+docs/", "docs/b.log docs/plan", ""},
		{"+docs", "docs/b.log docs/plan", ""},
		{"+*/ +plan", "plan docs/plan", ""},
		{"-secret +*.log", "a.log keep.log docs/b.log", ""},
		{"+*.log -secret -a*", "keep.log docs/b.log", "only files that match"},
		{"+keep.log -*.log", "keep.log plan docs/plan", ""},
		{"+*/ +*.log -*", "a.log keep.log docs/b.log secret/c.log", ""},
		{"+/docs/*** -*", "docs/b.log docs/plan", ""},
		{"+*.log -*", "a.log keep.log", "also leaves out directories"},
		{"+docs/plan -*", "", "'docs/plan' matches nothing"},
		{"+*.lgo", "", "'*.lgo' matches nothing"},
		{"-* +*.log", "", "put the include first"},
		{"-/home/me/src/secret -*.log", "plan docs/plan", "but '/secret' does"},
		{"-src/secret/ -*.log", "plan docs/plan", "but '/secret/' does"},
		{`-docs\plan -*.log`, "plan docs/plan", "but 'docs/plan' does"},
		{"-/home/me/src/nothing -*.log", "plan docs/plan", ""},
	} {
		var filter Filter
		for text := range strings.SplitSeq(test.rules, " ") {
			filter.Rules = append(filter.Rules, Rule{text[1:], text[0] == '+'})
		}
		var files []string
		m, err := newMatcher(filter)
		said := []error{err}
		if err == nil {
			m.guessCorrections([]string{"/home/me/src", "src"})
			entered := map[string]bool{top: true}
			for entry := range strings.SplitSeq(tree, " ") {
				key, isDir := strings.CutSuffix(entry, "/")
				if entered[key] = entered[path.Dir(key)] && !m.excludes(key, isDir); entered[key] && !isDir {
					files = append(files, key)
				}
			}
			said = append(m.warnings(), m.mistake())
		}
		says := ""
		for _, err := range said {
			if err != nil {
				says += err.Error() + "\n"
			}
		}
		if got := strings.Join(files, " "); got != test.files || !strings.Contains(says, test.says) || test.says == "" && says != "" {
			t.Errorf("%s takes %q and says %q; want %q and %q", test.rules, got, says, test.files, test.says)
		}
	}
}

func TestLimiter(t *testing.T) {
	l, start := newLimiter(1000), time.Unix(1, 0)
	for _, step := range []struct {
		at    time.Duration
		bytes int64
		wait  time.Duration
	}{
		{0, 500, 500 * time.Millisecond},
		{0, 2000, 2500 * time.Millisecond},                     // files share the limit
		{2600 * time.Millisecond, 500, 400 * time.Millisecond}, // a short pause is made up for
		{time.Hour, 1000, time.Second - catchUp},               // a long one is not
	} {
		if got := l.reserve(start.Add(step.at), step.bytes); got != step.wait {
			t.Errorf("%d bytes at %v wait %v; want %v", step.bytes, step.at, got, step.wait)
		}
	}
}
