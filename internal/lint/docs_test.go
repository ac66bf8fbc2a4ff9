package lint

import (
	"go/ast"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var testName = regexp.MustCompile(`\b(?:Test|Fuzz|Benchmark)[A-Z][A-Za-z0-9_]*\b`)

// TestDocumentsNameTestsThatExist: a document that says which test holds a
// promise is worse than none when the test is gone.
func TestDocumentsNameTestsThatExist(t *testing.T) {
	const root = "../.."
	exists := make(map[string]bool)
	for _, file := range sources(t) {
		for _, declaration := range file.tree.Decls {
			if f, ok := declaration.(*ast.FuncDecl); ok && file.test && f.Recv == nil {
				exists[f.Name.Name] = true
			}
		}
	}
	documents, err := filepath.Glob(filepath.Join(root, "docs", "*.md"))
	if err != nil || len(documents) == 0 {
		t.Fatalf("no documents: %v", err)
	}
	connect, err := filepath.Glob(filepath.Join(root, "docs", "connect", "*.md"))
	if documents = append(documents, connect...); err != nil {
		t.Fatal(err)
	}
	named := 0
	for _, document := range documents {
		content, err := os.ReadFile(document)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range testName.FindAllString(string(content), -1) {
			named++
			if !exists[name] {
				t.Errorf("%s names %s, which does not exist", filepath.Base(document), name)
			}
		}
	}
	if named == 0 {
		t.Error("no document names a test")
	}
}

// TestReadmeShowsAProgramThatRuns holds the program in README.md to the one that
// is compiled outside this module, and run by TestOutside.
func TestReadmeShowsAProgramThatRuns(t *testing.T) {
	program, err := os.ReadFile("../../test/outside/hello/main.go")
	if err != nil {
		t.Fatal(err)
	}
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(readme), "```go\n"+string(program)+"```\n") {
		t.Error("README.md shows another program than test/outside/hello/main.go: copy that into it")
	}
}

// TestBookExplainsEveryAlert: whoever is woken by an alert looks for its name in the book.
func TestBookExplainsEveryAlert(t *testing.T) {
	names := func(file, pattern string) (found []string) {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(content), -1) {
			found = append(found, match[1])
		}
		slices.Sort(found)
		return found
	}
	rules := names("../../docs/monitoring/alerts.yml", `- alert: (\w+)`)
	explained := names("../../docs/operations.md", `(?m)^### (DFS\w+)$`)
	if len(rules) == 0 || !slices.Equal(rules, explained) {
		t.Errorf("alerts.yml has %v\noperations.md has %v", rules, explained)
	}
}
