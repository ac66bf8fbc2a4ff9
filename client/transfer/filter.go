package transfer

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Filter chooses the entries of a transfer. What it leaves out is neither copied nor deleted.
//
// Patterns are those of rsync. A pattern matches the end of a path, at any depth, unless it starts with / or ./, which
// is the top of the tree. A trailing slash matches only directories. * and ? match within a name, ** also matches
// slashes, and dir/*** is a directory with all that is in it. Beyond rsync, {a,b} matches a or b, a/**/b also matches
// a/b, and a pattern also matches its own literal text.
//
// Includes work in one of two ways:
//
//   - If any include is an exception to a later exclude, as in "include keep.log, exclude *.log", the rules work as in
//     rsync: the first rule that matches decides, and an entry that matches no rule is copied.
//   - Otherwise the includes select: only files that match an include and no exclude are copied.
type Filter struct {
	Exclude []string // files, and directories with all that is in them
	Include []string // files; "docs" and "docs/" select all that is in such a directory
	Rules   []Rule   // in order, after Exclude and before Include

	// Files, unless nil, lists the only paths that take part, relative to the source. A directory
	// stands for itself; with a trailing slash, also for its entries; with RecurseFiles, for all
	// that is below it.
	Files        []string
	RecurseFiles bool
	// OneFileSystem neither reads nor deletes what is below a local mount point.
	OneFileSystem bool
}

// Rule is an exclude or include pattern.
type Rule struct {
	Pattern string
	Include bool
}

// Check refuses invalid patterns and paths, and rules that cannot select anything.
func (f Filter) Check() error {
	_, errRules := newMatcher(f)
	_, errFiles := newFileList(f)
	return cmp.Or(errRules, errFiles)
}

// matcher applies the rules of a Filter, and notes which of them were of no use.
type matcher struct {
	rules   []*rule
	selects bool // the includes select files, and are no exceptions to excludes; see Filter
	pruned  bool // the pattern * has excluded a directory
}

// rule is a compiled Rule.
type rule struct {
	Rule
	*pattern
	matched bool // it has matched some entry

	// If the pattern looks like a common mistake, guessCorrections sets what was probably meant.
	correction        string
	corrected         *pattern // correction, compiled; nil for none
	correctionMatched bool     // corrected has matched some entry
}

func newMatcher(f Filter) (*matcher, error) {
	m := new(matcher)
	for _, text := range f.Exclude {
		m.rules = append(m.rules, &rule{Pattern: text})
	}
	for _, given := range f.Rules {
		m.rules = append(m.rules, &rule{Rule: given})
	}
	for _, text := range f.Include {
		m.rules = append(m.rules, &rule{Pattern: text, Include: true})
	}
	for _, r := range m.rules {
		var err error
		if r.pattern, err = compilePattern(r.Pattern); err != nil {
			return nil, err
		}
	}
	// Choose between the two uses of includes (see Filter). If a later exclude covers any include, the first
	// matching rule decides. Otherwise the includes select, and it is an error if earlier excludes cover all of
	// them.
	var useless error
	for i, r := range m.rules {
		if !r.Include {
			continue
		}
		if r.coveredBy(m.rules[i+1:]) != nil {
			m.selects = false
			return m, nil
		}
		if earlier := r.coveredBy(m.rules[:i]); earlier == nil {
			m.selects = true
		} else {
			useless = dfs.Errorf(dfs.Invalid, "nothing would be copied: the exclude %q comes first and matches all that the include %q does; put the include first", earlier.Pattern, r.Pattern)
		}
	}
	if !m.selects && useless != nil {
		return nil, useless
	}
	return m, nil
}

// coveredBy returns an exclude among rules that leaves out whatever r matches, or nil. As an approximation, it
// matches the excludes against the text of r's pattern as if that were a path: "*.log" covers "keep.log".
func (r *rule) coveredBy(rules []*rule) *rule {
	// A * stands for a name of any length. Lengthen it, so that an exclude like "?.log" does not seem to cover "*.log".
	sample := strings.ReplaceAll(r.body, "*", "****************")
	isDir := r.dirsOnly || r.subtree
	for key := sample; key != top; key = path.Dir(key) { // the sample, and then each directory above it
		for _, other := range rules {
			if other.Include {
				continue
			}
			if other.matches(key, isDir) {
				return other
			}
			if r.isLiteral() && other.matches(key, true) { // a literal like "docs" may also name a directory
				return other
			}
		}
		isDir = true
	}
	return nil
}

func (r *rule) isLiteral() bool { return !strings.ContainsAny(r.body, "*?") }

// selectsFile tells whether an include matches a file, or names a directory above it.
func (r *rule) selectsFile(key string) bool {
	if r.matches(key, false) {
		return true
	}
	namesDirectory := r.dirsOnly || r.isLiteral() // like "docs/" or "docs"
	if !namesDirectory || r.body == "*" {         // "*/" only enters all directories, and selects no file
		return false
	}
	for dir := path.Dir(key); dir != top; dir = path.Dir(dir) {
		if r.matches(dir, true) {
			return true
		}
	}
	return false
}

// excludes tells whether the rules leave out an entry. It also records which rules have matched, for mistake and
// warnings.
func (m *matcher) excludes(key string, isDir bool) bool {
	var first, exclude *rule // the first rule that matches, and any exclude that does
	for _, r := range m.rules {
		if r.corrected != nil && !r.correctionMatched {
			r.correctionMatched = r.corrected.matches(key, isDir)
		}
		var matches bool
		if m.selects && r.Include && !isDir {
			matches = r.selectsFile(key)
		} else {
			matches = r.matches(key, isDir)
		}
		if !matches {
			continue
		}
		r.matched = true
		first = cmp.Or(first, r)
		if !r.Include {
			exclude = r
		}
	}
	if m.selects {
		lacksInclude := first == nil && !isDir // a file needs an include; a directory is entered without one
		return exclude != nil || lacksInclude
	}
	if first == nil || first.Include {
		return false
	}
	if isDir && first.Pattern == "*" {
		m.pruned = true
	}
	return true
}

// guessCorrections guesses a corrected form for each pattern that starts with the path of a tree, or has backslashes
// for slashes or stray spaces. For example, with the root /data, "/data/tmp" becomes "/tmp". roots are the ways to
// write the paths of the trees. After the scan, mistake reports a pattern if only its correction has matched.
func (m *matcher) guessCorrections(roots []string) {
	home, _ := os.UserHomeDir() // without one, ~ stays undetected
	for _, r := range m.rules {
		text := strings.TrimSpace(r.Pattern)
		if !strings.ContainsAny(text, "[{") { // with brackets or braces, a backslash may be an escape
			text = strings.ReplaceAll(text, `\`, "/")
		}
		if rest, ok := strings.CutPrefix(text, "~/"); ok {
			text = home + "/" + rest
		}
		for _, root := range roots {
			rest, belowRoot := strings.CutPrefix(strings.TrimPrefix(text, "./"), root+"/")
			if belowRoot && root != "" && rest != "" {
				text = "/" + rest
				break
			}
		}
		if corrected, err := compilePattern(text); err == nil && text != r.Pattern {
			r.correction, r.corrected = text, corrected
		}
	}
}

// mistake returns an error for a pattern that has matched nothing, while its correction has.
func (m *matcher) mistake() error {
	for _, r := range m.rules {
		if r.correctionMatched && !r.matched {
			return dfs.Errorf(dfs.Invalid, "the pattern '%s' matches nothing, but '%s' does: patterns match the path within the tree; correct or remove it", r.Pattern, r.correction)
		}
	}
	return nil
}

// warnings describes includes that may not do what was meant, once a directory has been scanned.
func (m *matcher) warnings() (all []error) {
	var include *rule // the last include so far
	mixed := false    // an exclude follows an include
	for _, r := range m.rules {
		if r.Include {
			include = r
		} else if include != nil {
			mixed = true
		}
		if r.Include && !r.matched {
			all = append(all, fmt.Errorf("--include '%s' matches nothing in the source", r.Pattern))
		}
	}
	opensDirectories := slices.ContainsFunc(m.rules, func(r *rule) bool { return r.Include && (r.dirsOnly || r.subtree) })
	switch {
	case m.selects && mixed:
		all = append(all, fmt.Errorf("only files that match an --include are copied, because none is an exception to a later --exclude; list the excludes first if you mean that"))
	case include != nil && m.pruned && !opensDirectories:
		all = append(all, fmt.Errorf("--exclude '*' also leaves out directories; put --include '*/' first to look for '%s' in them", include.Pattern))
	}
	return all
}
