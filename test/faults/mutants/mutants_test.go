package mutants_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/test/faults/mutants"
)

const root = "../../.."

// TestMutants keeps the mutants in step with the tree.
func TestMutants(t *testing.T) {
	names := make(map[string]bool)
	for _, m := range mutants.All() {
		if names[m.Name] {
			t.Errorf("two mutants are called %s", m.Name)
		}
		names[m.Name] = true
		if _, err := m.Changed(root); err != nil {
			t.Error(err)
		}
		if m.Scenario != "" && (m.Rounds < 1 && m.Package == "" || m.Symptom == "") {
			t.Errorf("%s: a mutant with a scenario has rounds and a symptom", m.Name)
		}
		if m.Scenario != "" && !hasTest(t, cmp.Or(m.Package, "test/faults"), m.Scenario) {
			t.Errorf("%s: there is no %s", m.Name, m.Scenario)
		}
		if _, err := regexp.Compile(m.Symptom); err != nil {
			t.Errorf("%s: %v", m.Name, err)
		}
	}
}

// TestMutantsCompile checks the types of the packages that each mutant changes. To build the
// mutants would take half an hour.
func TestMutantsCompile(t *testing.T) {
	c := newChecker(t)
	for _, m := range mutants.All() {
		if changed, err := m.Changed(root); err == nil { // else see TestMutants
			if err := c.check(changed); err != nil {
				t.Errorf("%s does not compile: %v", m.Name, err)
			}
		}
	}
	broken := mutants.Mutant{Edits: []mutants.Edit{{File: "fsm/target.go", Old: "c.Version != 0 &&", New: "c.Versions != 0 &&"}}}
	if changed, err := broken.Changed(root); err != nil || c.check(changed) == nil {
		t.Errorf("a mutant that cannot compile passes: %v", err)
	}
}

// checker knows the packages of the product as they are.
type checker struct {
	files    *token.FileSet
	sources  map[string][]string // by directory
	parsed   map[string]*ast.File
	importer types.Importer
}

func newChecker(t *testing.T) *checker {
	list := exec.Command("go", "list", "-export", "-deps", "-json=ImportPath,Dir,Export,GoFiles", "./cmd/dfs")
	list.Dir = root
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	c := &checker{files: token.NewFileSet(), sources: make(map[string][]string), parsed: make(map[string]*ast.File)}
	exports := make(map[string]string)
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p struct {
			ImportPath, Dir, Export string
			GoFiles                 []string
		}
		if err := decoder.Decode(&p); err != nil {
			t.Fatal(err)
		}
		exports[p.ImportPath], c.sources[p.Dir] = p.Export, p.GoFiles
	}
	c.importer = importer.ForCompiler(c.files, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	return c
}

// check is given the new texts of some files, by their names.
func (c *checker) check(changed map[string]string) error {
	for name := range changed {
		dir, err := filepath.Abs(filepath.Join(root, filepath.Dir(name)))
		if err != nil || c.sources[dir] == nil {
			return cmp.Or(err, fmt.Errorf("%s is no part of dfs", name))
		}
		var files []*ast.File
		for _, base := range c.sources[dir] {
			path := filepath.Join(dir, base)
			file := c.parsed[path]
			if text, ok := changed[filepath.Join(filepath.Dir(name), base)]; ok {
				file, err = parser.ParseFile(c.files, path, text, parser.SkipObjectResolution)
			} else if file == nil {
				file, err = parser.ParseFile(c.files, path, nil, parser.SkipObjectResolution)
				c.parsed[path] = file
			}
			if files = append(files, file); err != nil {
				return err
			}
		}
		if _, err := (&types.Config{Importer: c.importer}).Check(dir, c.files, files, nil); err != nil {
			return err
		}
	}
	return nil
}

// hasTest tells whether a test of this name is in a directory.
func hasTest(t *testing.T, dir, name string) bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(root, dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	return slices.ContainsFunc(files, func(file string) bool {
		text, err := os.ReadFile(file)
		return err == nil && bytes.Contains(text, []byte("func "+name+"(t *testing.T)"))
	})
}

func TestOverlayRefusesWhatHasChanged(t *testing.T) {
	for _, old := range []string{"this text is not in the file", "mutant"} {
		m := mutants.Mutant{Name: "x", Edits: []mutants.Edit{{File: "test/faults/mutants/doc.go", Old: old, New: "y"}}}
		_, err := m.Overlay(root, t.TempDir())
		if err == nil {
			t.Errorf("%q was replaced", old)
		}
	}
}
