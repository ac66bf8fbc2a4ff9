package lint

import (
	"fmt"
	"go/ast"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// isPublic tells whether a package is API, for programs outside this module.
func isPublic(dir string) bool {
	return slices.Contains([]string{"client", "client/admin", "client/transfer", "health"}, dir)
}

// TestPublicAPI makes sure that a program outside this module can name all that
// the public packages take and return.
func TestPublicAPI(t *testing.T) {
	for _, file := range sources(t) {
		if !file.test && isPublic(file.dir) {
			for _, breach := range insideShown(file) {
				t.Error(breach)
			}
		}
	}
}

// TestNoNameIsFrozen: what has been replaced is deleted, and the changelog names its replacement.
func TestNoNameIsFrozen(t *testing.T) {
	mark := regexp.MustCompile(`(?m)^Deprecated:`)
	for _, file := range sources(t) {
		for _, comment := range file.tree.Comments {
			if mark.MatchString(comment.Text()) {
				t.Errorf("%s: delete what is deprecated; if users could call it, list it in CHANGELOG.md under Removed", file.place(comment.Pos()))
			}
		}
	}
}

// insideShown finds what of the module's inside go doc would show of a file.
func insideShown(file *source) (breaches []string) {
	inside := make(map[string]bool) // names that packages have in the file
	for i, spec := range file.tree.Imports {
		if of := file.imports[i]; of.local && !isPublic(of.path) {
			name := path.Base(of.path)
			if spec.Name != nil {
				name = spec.Name.Name
			}
			inside[name] = true
		}
	}
	var look func(shown ast.Node, docs ...*ast.CommentGroup)
	look = func(shown ast.Node, docs ...*ast.CommentGroup) {
		ast.Inspect(shown, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.BlockStmt:
				return false
			case *ast.StructType:
				for _, field := range n.Fields.List {
					if len(field.Names) == 0 || field.Names[0].IsExported() {
						look(field.Type, field.Doc, field.Comment)
					}
				}
				return false
			case *ast.SelectorExpr:
				if of, ok := n.X.(*ast.Ident); ok && inside[of.Name] {
					breaches = append(breaches, fmt.Sprintf("%s: the API shows %s.%s, which nobody outside can name: give it a type of its own", file.place(n.Pos()), of.Name, n.Sel.Name))
				}
			}
			return true
		})
		for _, doc := range docs {
			if word := insideWord.FindString(doc.Text()); word != "" {
				breaches = append(breaches, fmt.Sprintf("%s: the comment speaks of %s, which nobody outside can see", file.place(doc.Pos()), word))
			}
		}
	}
	for _, declaration := range file.tree.Decls {
		switch d := declaration.(type) {
		case *ast.FuncDecl:
			if d.Name.IsExported() && exportedReceiver(d) {
				look(d.Type, d.Doc)
			}
		case *ast.GenDecl:
			for _, spec := range d.Specs {
				switch s := spec.(type) {
				case *ast.TypeSpec:
					if s.Name.IsExported() {
						look(s.Type, d.Doc, s.Doc)
					}
				case *ast.ValueSpec:
					if s.Names[0].IsExported() {
						look(s, d.Doc, s.Doc)
					}
				}
			}
		}
	}
	return breaches
}

var insideWord = regexp.MustCompile(`\b(dfs|protocol|leader)\.[A-Z]\w*`)

func exportedReceiver(d *ast.FuncDecl) bool {
	if d.Recv == nil {
		return true
	}
	of := d.Recv.List[0].Type
	if pointer, ok := of.(*ast.StarExpr); ok {
		of = pointer.X
	}
	name, ok := of.(*ast.Ident)
	return ok && name.IsExported()
}

// TestPublicAPIRuleBites makes sure that the rule sees what it is there for.
func TestPublicAPIRuleBites(t *testing.T) {
	tests := []struct {
		code string
		want int
	}{
		{"func F(dfs.Path)", 1},
		{"func F() { _ = dfs.Root }", 0},
		{"func F(path dfs.Path)", 1},
		{"func f(dfs.Path)", 0},
		{"type T struct { p dfs.Path }", 0},
		{"type T struct { P []dfs.Path }", 1},
		{"type T struct { dfs.Path }", 1},
		{"type T = dfs.Path", 1},
		{"type t struct { P dfs.Path }", 0},
		{"type t struct{}\nfunc (t) F(dfs.Path) {}", 0},
		{"type T struct{}\nfunc (*T) F() dfs.Path", 1},
		{"const C = dfs.MaxChunkSize", 1},
		{"func F(inside.File)", 1},
		{"import \"" + module + "internal/clientcore/spool\"\nfunc F(spool.Disk)", 1},
		{"// F fails with dfs.Invalid.\nfunc F()", 1},
	}
	for _, test := range tests {
		file, err := parse("client/x.go", "client/x.go", "package client\nimport \""+module+"internal/dfs\"\nimport inside \""+module+"internal/protocol\"\n"+test.code+"\n")
		if err != nil {
			t.Fatal(err)
		}
		if got := insideShown(file); len(got) != test.want {
			t.Errorf("%s: %q; want %d", strings.ReplaceAll(test.code, "\n", "; "), got, test.want)
		}
	}
}
