package apidiff

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/dfs-go/dfs-go/"

// forUsers are the packages that programs are meant to import. No other package is API.
var forUsers = []string{"client", "client/admin", "client/transfer", "health"}

// listed is what 'go list -json' says of a package.
type listed struct {
	ImportPath, Name, Dir string
	GoFiles               []string
	ImportMap             map[string]string
}

// version is one version of the module. It checks declarations and skips function bodies,
// which takes seconds where compiling takes minutes.
type version struct {
	files   *token.FileSet
	listed  map[string]*listed
	moved   map[string]string
	checked map[string]*types.Package // by the path after the move
	public  []*types.Package
}

// load reads the module in dir. Moved gives packages another path, relative to the module.
func load(t *testing.T, dir string, moved map[string]string) *version {
	t.Helper()
	list := exec.Command("go", "list", "-deps", "-json=ImportPath,Name,Dir,GoFiles,ImportMap", "./...")
	list.Dir, list.Env, list.Stderr = dir, append(os.Environ(), "CGO_ENABLED=0"), os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list in %s: %v", dir, err)
	}
	v := &version{files: token.NewFileSet(), listed: map[string]*listed{}, moved: moved, checked: map[string]*types.Package{"unsafe": types.Unsafe}}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		p := new(listed)
		if err := decoder.Decode(p); err != nil {
			t.Fatal(err)
		}
		v.listed[p.ImportPath] = p
	}
	for path := range v.listed {
		if !isAPI(path) {
			continue
		}
		checked, err := v.check(path)
		if err != nil {
			t.Fatal(err)
		}
		v.public = append(v.public, checked)
	}
	return v
}

func isAPI(path string) bool {
	name, inModule := strings.CutPrefix(path, module)
	return inModule && slices.Contains(forUsers, name)
}

func (v *version) check(path string) (*types.Package, error) {
	p := v.listed[path]
	if p == nil {
		return nil, fmt.Errorf("go list did not name %s", path)
	}
	if to, ok := v.moved[strings.TrimPrefix(path, module)]; ok {
		if isAPI(path) {
			return nil, fmt.Errorf("%s cannot move: programs import it", path)
		}
		path = module + to
	}
	if checked := v.checked[path]; checked != nil {
		return checked, nil
	}
	var files []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(v.files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	config := types.Config{IgnoreFuncBodies: true, Importer: importer{v, p}}
	checked, err := config.Check(path, v.files, files, nil)
	v.checked[path] = checked
	return checked, err
}

// importer resolves the imports of one package.
type importer struct {
	*version
	of *listed
}

func (i importer) Import(path string) (*types.Package, error) {
	if vendored, ok := i.of.ImportMap[path]; ok {
		path = vendored
	}
	return i.check(path)
}
