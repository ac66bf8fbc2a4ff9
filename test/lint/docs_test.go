package lint

import (
	"go/ast"
	"io/fs"
	"os"
	"os/exec"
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
	exists := make(map[string]bool)
	for _, file := range sources(t) {
		for _, declaration := range file.tree.Decls {
			if f, ok := declaration.(*ast.FuncDecl); ok && file.test && f.Recv == nil {
				exists[f.Name.Name] = true
			}
		}
	}
	named := 0
	for _, document := range pages(t, "docs/*.md", "docs/connect/*.md", "docs/dev/*.md", "docs/decisions/*.md", "test/races.md") {
		for _, name := range testName.FindAllString(readText(t, document), -1) {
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

// TestLinksLeadSomewhere checks the relative links of all pages, with their anchors, and the
// pages that source files name.
func TestLinksLeadSomewhere(t *testing.T) {
	checkLinks(t, pages(t, "*.md", "docs/*.md", "docs/*/*.md"))
	named := regexp.MustCompile(`\bdocs/[a-z0-9/-]+\.md`)
	for _, file := range sources(t) {
		if file.test {
			continue
		}
		text := readText(t, "../../"+file.name)
		if within(file.dir, "test") {
			text = citation.ReplaceAllString(text, "") // it names a page of the last release
		}
		for _, page := range named.FindAllString(text, -1) {
			if _, err := os.Stat("../../" + page); err != nil && page != "docs/readme.md" { // that is a file in the example of 'dfs dev'
				t.Errorf("%s: %v", file.name, err)
			}
		}
	}
}

// TestThePackageHasTheWholeManual makes the copy of the manual that the Debian package ships.
func TestThePackageHasTheWholeManual(t *testing.T) {
	shipped := t.TempDir()
	script := exec.Command("bash", "-euc", `. scripts/release/lib.sh && manual "$0"`, shipped)
	script.Dir = "../.."
	script.Env = append(os.Environ(), "SOURCE_DATE_EPOCH=0") // so that it needs no git
	if out, err := script.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	inPackage := filesBelow(t, shipped)
	for _, name := range filesBelow(t, "../../docs") {
		if !slices.Contains(inPackage, "docs/"+name) {
			t.Errorf("the package lacks docs/%s", name)
		}
	}
	var shippedPages []string
	for _, name := range inPackage {
		if filepath.Ext(name) == ".md" {
			shippedPages = append(shippedPages, filepath.Join(shipped, name))
		}
	}
	checkLinks(t, shippedPages)
}

// filesBelow returns the paths of all files in a tree, relative to it.
func filesBelow(t *testing.T, dir string) (all []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			all = append(all, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// checkLinks reports each relative link of the pages whose file or anchor does not exist.
func checkLinks(t *testing.T, pages []string) {
	t.Helper()
	link := regexp.MustCompile(`\]\(([^):#]*)(?:#([^)]+))?\)`)
	for _, page := range pages {
		for _, match := range link.FindAllStringSubmatch(readText(t, page), -1) {
			target := page
			if match[1] != "" {
				target = filepath.Join(filepath.Dir(page), match[1])
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: %v", page, err)
			} else if match[2] != "" && !slices.Contains(anchors(readText(t, target)), match[2]) {
				t.Errorf("%s: %s has no heading #%s", page, target, match[2])
			}
		}
	}
}

// pages returns the files that match patterns below the root of the module. Each must match some.
func pages(t *testing.T, patterns ...string) (all []string) {
	t.Helper()
	for _, pattern := range patterns {
		found, err := filepath.Glob("../../" + pattern)
		if err != nil || len(found) == 0 {
			t.Fatalf("no %s: %v", pattern, err)
		}
		all = append(all, found...)
	}
	return all
}

// anchors returns those that GitHub derives from the headings of a page.
func anchors(page string) (all []string) {
	dropped := regexp.MustCompile(`[^a-z0-9 _-]`)
	for _, heading := range regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(page, -1) {
		all = append(all, strings.ReplaceAll(dropped.ReplaceAllString(strings.ToLower(heading[1]), ""), " ", "-"))
	}
	return all
}

func readText(t *testing.T, name string) string {
	t.Helper()
	content, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}
