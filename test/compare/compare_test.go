//go:build linux

package compare

import (
	"flag"
	"sync"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

var (
	oldCommit = flag.String("old", faults.PreviousRelease, "the commit whose results count")
	newCommit = flag.String("new", "", "the commit to compare with it, in place of -binary and the working tree")
)

func TestSameResultsAsTheLastRelease(t *testing.T) {
	if faults.Binary() == "" && *newCommit == "" {
		t.Skip("needs a dfs binary: run 'make suite NAME=compat'")
	}
	needRootAndTools(t)
	older := program{binary: faults.Earlier(t, *oldCommit), commit: *oldCommit}
	newer := program{binary: faults.Binary(), commit: *newCommit}
	if *newCommit != "" {
		newer.binary = faults.Earlier(t, *newCommit)
	}
	var table []reason
	if *oldCommit == faults.PreviousRelease && *newCommit == "" {
		table = reasons
	}

	sections := readTranscript(t)
	var mu sync.Mutex
	var differences []difference
	compared := 0
	t.Run("section", func(t *testing.T) {
		for _, s := range sections {
			t.Run(s.name, func(t *testing.T) {
				t.Parallel()
				found := compareSection(t, s, older, newer)
				mu.Lock()
				defer mu.Unlock()
				differences = append(differences, found...)
				compared++
			})
		}
	})

	unexplained, unused := explain(differences, table)
	if len(unexplained) > 0 {
		t.Errorf("results differ from those of %s:\n%s\nRestore them, or give each its reason in reasons_test.go.", *oldCommit, report(unexplained))
	}
	if compared == len(sections) {
		for _, row := range unused {
			t.Errorf("reasons_test.go: no result differs like %q at %q; delete the row", row.change, row.line)
		}
	}
}

// compareSection runs a section with both programs at the same time.
func compareSection(t *testing.T, s section, older, newer program) (all []difference) {
	oldRun := older.start(t, "old", s)
	newRun := newer.start(t, "new", s)
	oldResults := oldRun.results(t)
	newResults := newRun.results(t)
	for i, l := range s.lines {
		before, after := oldResults[i], newResults[i]
		if !l.accepts(before.exit) && !l.accepts(after.exit) {
			t.Errorf("%s: both programs contradict the transcript, so the line compares nothing: %s\nexit code %d: %s%s",
				l.place(), l.text, after.exit, tail(after.stdout), tail(after.stderr))
		}
		for _, change := range changes(before.fields(), after.fields()) {
			all = append(all, difference{line: l, change: change})
		}
	}
	return all
}
