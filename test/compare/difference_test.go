//go:build linux

package compare

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// A difference is one field of one line.
type difference struct {
	line   line
	change string // like "status: 501 Not Implemented -> 200 OK"
}

// A reason explains differences. In its patterns, * stands for any text.
type reason struct {
	line   string // the pattern of "SECTION: LINE"
	change string // the pattern of "FIELD: OLD -> NEW"
	why    string
}

func changes(before, after fields) (all []string) {
	names := maps.Clone(before)
	maps.Copy(names, after)
	if before["status"] != after["status"] { // the rest of the response follows from it
		names = fields{"status": ""}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		was, is := cmp.Or(before[name], "absent"), cmp.Or(after[name], "absent")
		if was != is {
			all = append(all, fmt.Sprintf("%s: %s -> %s", name, was, is))
		}
	}
	return all
}

func (d difference) where() string { return d.line.section + ": " + d.line.text }

func (r reason) explains(d difference) bool {
	return r.why != "" && matches(r.line, d.where()) && matches(r.change, d.change)
}

func matches(pattern, text string) bool {
	expression := strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*")
	return regexp.MustCompile("^" + expression + "$").MatchString(text)
}

// explain returns the differences that no row explains, and the rows that explain no difference.
func explain(differences []difference, table []reason) (unexplained []difference, unused []reason) {
	for _, d := range differences {
		if !slices.ContainsFunc(table, func(r reason) bool { return r.explains(d) }) {
			unexplained = append(unexplained, d)
		}
	}
	for _, r := range table {
		if !slices.ContainsFunc(differences, r.explains) {
			unused = append(unused, r)
		}
	}
	return unexplained, unused
}

// report lists differences in the order of the transcript, in the words that a reason has to match.
func report(differences []difference) string {
	slices.SortStableFunc(differences, func(a, b difference) int { return a.line.number - b.line.number })
	var text strings.Builder
	for i, d := range differences {
		if i == 0 || d.line != differences[i-1].line {
			fmt.Fprintf(&text, "%s\n  %s\n", d.line.place(), d.where())
		}
		fmt.Fprintf(&text, "      %s\n", d.change)
	}
	return text.String()
}
