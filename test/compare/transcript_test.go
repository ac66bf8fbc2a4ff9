//go:build linux

package compare

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

const transcriptFile = "testdata/transcript.txt"

// A section is the lines that run on one cluster.
type section struct {
	name  string
	lines []line
}

type line struct {
	section string
	number  int
	text    string // a command of bash, perhaps after "! " or "? "
}

func (l line) place() string { return fmt.Sprintf("%s:%d", transcriptFile, l.number) }

func (l line) command() string {
	return strings.TrimPrefix(strings.TrimPrefix(l.text, "! "), "? ")
}

// accepts tells whether the line's mark announces this exit code.
func (l line) accepts(exit int) bool {
	switch {
	case strings.HasPrefix(l.text, "? "):
		return exit != commandNotFound
	case strings.HasPrefix(l.text, "! "):
		return exit != commandNotFound && exit != 0
	}
	return exit == 0
}

const commandNotFound = 127

func readTranscript(t *testing.T) (all []section) {
	t.Helper()
	content, err := os.ReadFile(transcriptFile)
	if err != nil {
		t.Fatal(err)
	}
	for i, text := range strings.Split(string(content), "\n") {
		text = strings.TrimSpace(text)
		name, isHeading := strings.CutPrefix(text, "== ")
		switch {
		case text == "" || text[0] == '#':
		case isHeading:
			all = append(all, section{name: name})
		case len(all) == 0:
			t.Fatalf("%s:%d: this line is in no section", transcriptFile, i+1)
		default:
			s := &all[len(all)-1]
			s.lines = append(s.lines, line{section: s.name, number: i + 1, text: text})
		}
	}
	if len(all) == 0 {
		t.Fatalf("%s has no section", transcriptFile)
	}
	return all
}
