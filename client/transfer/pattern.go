package transfer

import (
	"path"
	"regexp"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const maxPattern = 4096 // bytes

// pattern is a compiled pattern of a Filter.
type pattern struct {
	body     string // without the slashes and the /*** at its ends
	re       *regexp.Regexp
	nameOnly bool // only the last name of a key matters
	dirsOnly bool // it ends in a slash
	subtree  bool // it ends in /***: a directory and all in it
}

// compilePattern turns a pattern, whose syntax Filter describes, into a regular expression over keys.
func compilePattern(text string) (*pattern, error) {
	invalid := func(why string) error { return dfs.Errorf(dfs.Invalid, "%.200q is not a pattern: %s", text, why) }
	p := new(pattern)
	var anchored bool // the pattern matches only from the top of the tree
	p.body, anchored = strings.CutPrefix(text, "./")
	if !anchored {
		p.body, anchored = strings.CutPrefix(text, "/")
	}
	p.body, p.dirsOnly = strings.CutSuffix(p.body, "/")
	p.body, p.subtree = strings.CutSuffix(p.body, "/***")
	if len(text) > maxPattern {
		return nil, invalid("it is longer than any path")
	}
	for name := range strings.SplitSeq(p.body, "/") {
		if name == "" || name == "." || name == ".." {
			return nil, invalid("no path in a tree has an empty name, '.' or '..'; write it like '*.log', 'cache/' or '/build/**'")
		}
	}
	expression, ok := translate([]rune(p.body))
	// A name like "Holiday [2024]" also matches itself.
	literal := regexp.QuoteMeta(string([]rune(p.body))) // the conversion replaces invalid UTF-8, which regexp refuses
	expression = "(?:" + expression + "|" + literal + ")"
	if p.subtree {
		expression += "/.*"
	}
	spansNames := p.subtree || strings.Contains(p.body, "/") || strings.Contains(p.body, "**")
	p.nameOnly = !anchored && !spansNames
	start := "(?:^|/)" // the start of any name in the key
	if anchored || p.nameOnly {
		start = "^"
	}
	var err error
	p.re, err = regexp.Compile("(?s)" + start + expression + "$")
	if err != nil || !ok {
		return nil, invalid(`its brackets or braces are not valid; write a literal [ as \[`)
	}
	return p, nil
}

func (p *pattern) matches(key string, isDir bool) bool {
	switch {
	case p.dirsOnly && !isDir:
		return false
	case p.nameOnly:
		key = path.Base(key)
	case p.subtree && isDir:
		key += "/" // so that dir/*** matches dir itself
	}
	return p.re.MatchString(key)
}

// translate turns wildcards into a regular expression, whose matching takes linear time. ok is false if a character
// class does not end.
func translate(glob []rune) (expression string, ok bool) {
	text := string(glob)
	// Braces are literal unless they are balanced and the pattern has a comma.
	alternatives := strings.Contains(text, ",") && strings.Count(text, "{") == strings.Count(text, "}")
	var out strings.Builder
	depth := 0 // of open braces
	for i := 0; i < len(glob); i++ {
		switch c := glob[i]; {
		case c == '\\' && i+1 < len(glob):
			i++
			out.WriteString(regexp.QuoteMeta(string(glob[i])))
		case c == '?':
			out.WriteString("[^/]")
		case c == '*':
			first := i
			for i+1 < len(glob) && glob[i+1] == '*' {
				i++
			}
			startsName := first == 0 || glob[first-1] == '/'
			slashFollows := i+1 < len(glob) && glob[i+1] == '/'
			switch {
			case i == first: // a single * stays within a name
				out.WriteString("[^/]*")
			case startsName && slashFollows: // **/ matches any number of directories, or none
				i++
				out.WriteString("(?:.*/)?")
			default: // any other ** also matches slashes
				out.WriteString(".*")
			}
		case c == '[':
			class, length := translateClass(glob[i:])
			if length == 0 {
				return "", false
			}
			i += length - 1
			out.WriteString(class)
		case c == '{' && alternatives:
			depth++
			out.WriteString("(?:")
		case c == ',' && depth > 0:
			out.WriteString("|")
		case c == '}' && depth > 0:
			depth--
			out.WriteString(")")
		default:
			out.WriteString(regexp.QuoteMeta(string(c)))
		}
	}
	return out.String(), true
}

var namedClass = regexp.MustCompile(`^\[:[a-z]+:\]`)

// translateClass translates the character class at the start of glob. The length is 0 if the
// class does not end.
func translateClass(glob []rune) (class string, length int) {
	class = "["
	first := 1 // the index of the first member
	if len(glob) > 1 && (glob[1] == '!' || glob[1] == '^') {
		class = "[^/" // a negated class does not match a slash either
		first = 2
	}
	for i := first; i < len(glob); i++ {
		c := glob[i]
		// The longest named class, [:xdigit:], has 10 characters.
		named := namedClass.FindString(string(glob[i:min(len(glob), i+10)]))
		switch {
		case c == ']' && i > first: // a ] in the first place is literal
			return class + "]", i + 1
		case named != "":
			class += named
			i += len(named) - 1
			continue
		case c == '-' && i > first: // a range
			class += "-"
			continue
		case c == '\\' && i+1 < len(glob):
			i++
			c = glob[i]
		}
		class += regexp.QuoteMeta(string(c))
		if c == '-' { // QuoteMeta has not escaped this literal hyphen
			class = strings.TrimSuffix(class, "-") + `\-`
		}
	}
	return "", 0
}
