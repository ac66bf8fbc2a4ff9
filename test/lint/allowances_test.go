package lint

import (
	"errors"
	"fmt"
	"go/ast"
	"io/fs"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// An allowance is where a test accepts less than a user would expect. It cites the manual in a comment:
// the words in double quotes, and then the page in parentheses.
var (
	citation    = regexp.MustCompile(`"([^"]+)" \((docs/[a-z0-9/-]+\.md)\)`)
	pageName    = regexp.MustCompile(`\bdocs/[a-z0-9/-]+\.md`)
	linkInProse = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`)
)

// fewestWords keeps a quotation from matching by chance.
const fewestWords = 4

// TestAllowancesCiteTheLastRelease keeps a change from easing a test and writing the excuse for it. What
// the manual of the last release did not say is a new limit, and users must read of it in the changelog.
func TestAllowancesCiteTheLastRelease(t *testing.T) {
	if _, err := os.Stat("../../.git"); errors.Is(err, fs.ErrNotExist) {
		t.Skip("the manual of the last release is in the git history")
	}
	release := regexp.MustCompile(`const PreviousRelease = "(\w+)"`).FindStringSubmatch(readText(t, "../testbed/faults/earlier.go"))
	if release == nil {
		t.Fatal("test/testbed/faults/earlier.go has no PreviousRelease")
	}
	git := func(args ...string) string {
		output, err := exec.Command("git", append([]string{"-C", "../.."}, args...)...).Output()
		if err != nil {
			t.Fatalf("git %s: %v; a shallow clone needs 'git fetch --unshallow'", args, err)
		}
		return string(output)
	}
	releasedPages := strings.Fields(git("ls-tree", "-r", "--name-only", release[1], "docs"))
	m := manual{
		released: func(page string) string {
			if !slices.Contains(releasedPages, page) {
				return ""
			}
			return git("show", release[1]+":"+page)
		},
		changes: newestChanges(readText(t, "../../CHANGELOG.md"), git("show", release[1]+":CHANGELOG.md")),
	}
	cited := 0
	for _, file := range sources(t) {
		if file.test || within(file.dir, "test", "cmd/internal/simulation") {
			count, breaches := m.checkAllowances(file)
			cited += count
			for _, breach := range breaches {
				t.Error(breach)
			}
		}
	}
	if cited == 0 {
		t.Error("no test cites the manual")
	}
}

func TestTheCheckOfAllowancesCanFail(t *testing.T) {
	const released = "# Changelog\n\n## 1.0.0\n\nAn old entry of the changelog.\n"
	m := manual{
		released: func(page string) string {
			return map[string]string{"docs/old.md": "A **late** disk is [found within\na minute](disks.md)."}[page]
		},
		changes: newestChanges(strings.Replace(released, "## 1.0.0", "## 1.1.0\n\nA listener can miss events.\n\n## 1.0.0", 1), released),
	}
	for comment, breaches := range map[string]int{
		`"a late disk is found within a minute" (docs/old.md)`:        0,
		"\"A late disk is\n// found within a minute\" (docs/old.md).": 0,
		`"A listener can miss events" (docs/new.md)`:                  0,
		`"A late disk is found within an hour" (docs/old.md)`:         1,
		`"A late disk is found" (docs/new.md)`:                        1,
		`"An old entry of the changelog" (docs/old.md)`:               1,
		`"late disk" (docs/old.md)`:                                   1,
		`A disk may be late; see docs/old.md.`:                        1,
	} {
		file, err := parse("x_test.go", "x_test.go", "package x\n\n// f follows docs/other.md.\nfunc f() {\n// "+comment+"\n}\n")
		if err != nil {
			t.Fatal(err)
		}
		if _, got := m.checkAllowances(file); len(got) != breaches {
			t.Errorf("%s: %q, want %d", comment, got, breaches)
		}
	}
}

// manual is what an allowance may cite.
type manual struct {
	released func(page string) string // "" for a page that the last release did not have
	changes  string                   // of the changelog, since that release
}

// newestChanges returns the sections of a changelog that its released version lacks.
func newestChanges(changelog, released string) string {
	before, _, _ := strings.Cut(changelog, regexp.MustCompile(`(?m)^## \S+`).FindString(released))
	return before
}

func (m manual) checkAllowances(file *source) (cited int, breaches []string) {
	for _, comment := range file.tree.Comments {
		text := strings.Join(strings.Fields(comment.Text()), " ")
		breach := func(format string, args ...any) {
			breaches = append(breaches, file.place(comment.Pos())+": "+fmt.Sprintf(format, args...))
		}
		citations := citation.FindAllStringSubmatch(text, -1)
		if len(citations) == 0 && pageName.MatchString(text) && isInFunction(file, comment) {
			breach(`a step of a test leans on the manual without its words; write "the words" (docs/page.md)`)
		}
		for _, match := range citations {
			cited++
			words, page := plainWords(match[1]), match[2]
			if len(strings.Fields(words)) < fewestWords {
				breach("quote at least %d words of %s", fewestWords, page)
			} else if !strings.Contains(plainWords(m.released(page)), words) && !strings.Contains(plainWords(m.changes), words) {
				breach("%s of the last release does not say %q: fix the product, or list this new limit in CHANGELOG.md, in these words", page, match[1])
			}
		}
	}
	return cited, breaches
}

func isInFunction(file *source, comment *ast.CommentGroup) bool {
	return slices.ContainsFunc(file.tree.Decls, func(declaration ast.Decl) bool {
		_, isFunction := declaration.(*ast.FuncDecl)
		return isFunction && declaration.Pos() < comment.Pos() && comment.End() < declaration.End()
	})
}

// plainWords drops the markup, the line breaks and the case of a text.
func plainWords(text string) string {
	text = linkInProse.ReplaceAllString(text, "$1")
	text = strings.NewReplacer("*", "", "`", "").Replace(text)
	return strings.ToLower(strings.Join(strings.Fields(text), " "))
}
