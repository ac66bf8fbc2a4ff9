package lint

import (
	"fmt"
	"go/ast"
	"go/token"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// mayReadErrorText names the functions that may match or edit the text of an error, each with the reason.
var mayReadErrorText = map[string]string{
	"internal/arguments.PlainError":         "the errors of flag, pflag and cobra have no type",
	"cmd/internal/cli/subcommand.plainTime": "it replaces the words of package context, wherever they were formatted into a message",
	"internal/dfs.Errorf":                   "it cuts off the words of package context",
	"server/roles/settings.parse":           "the errors of the YAML library have their line only in the text",
	"server/roles/settings.Locate":          "it looks for the names of flags, whatever the words",
	"cmd/internal/cli/files.tellTroubles":   "it looks for the name of the file, whatever the words",
	"internal/protocol.shownMessage":        "it bounds the length, whatever the words",
}

// matchers are the functions and methods of strings, bytes and regexp that look for something in a text.
var matchers = regexp.MustCompile(`^(Contains|Count|Cut|EqualFold|HasPrefix|HasSuffix|Index|LastIndex|Match|Replace|Split|TrimPrefix|TrimSuffix|Find\w*(String|Submatch))`)

// TestNoCodeReadsErrorText keeps the wording of a message free to change. Programs go by dfs.Code and dfs.Reason.
func TestNoCodeReadsErrorText(t *testing.T) {
	unused := maps.Clone(mayReadErrorText)
	for _, file := range slices.Concat(sources(t), driverSources(t)) {
		if file.test || within(file.dir, "test", "cmd/internal/simulation") {
			continue
		}
		for _, read := range errorTextReads(file) {
			delete(unused, read.function)
			if mayReadErrorText[read.function] == "" {
				t.Errorf("%s: %s matches or edits the text of an error: give the error a dfs.Reason or details; if it is a library's and has no type, add the function to mayReadErrorText", read.place, read.function)
			}
		}
	}
	for function := range unused {
		t.Errorf("%s reads no error's text: take it out of mayReadErrorText", function)
	}
}

// scriptReadsMessage finds a script's call that matches or edits a message.
var scriptReadsMessage = regexp.MustCompile(`\bmessage\??\.(includes|startsWith|endsWith|indexOf|match|matchAll|search|replace|replaceAll|split)\(|\.(test|exec)\([\w.?]*\bmessage\)|\bmessage [!=]==? ['"` + "`]")

func TestNoScriptReadsErrorText(t *testing.T) {
	scripts, err := filepath.Glob("../../dashboard/static/*.js")
	if err != nil || len(scripts) == 0 {
		t.Fatalf("the dashboard has %d scripts: %v", len(scripts), err)
	}
	for _, script := range scripts {
		if read := scriptReadsMessage.FindString(readText(t, script)); read != "" {
			t.Errorf("%s has %q: go by the code, the reason or the details of the error", script, read)
		}
	}
}

func TestTheRulesOnErrorTextBite(t *testing.T) {
	for body, want := range map[string]int{
		`_ = strings.Contains(err.Error(), "may see")`:                               1,
		`_ = strings.Replace(dfs.MessageOf(err), "a", "b", 1)`:                       1,
		`_ = strings.HasSuffix(event.Message, handedOver)`:                           1,
		`_ = pattern.FindStringSubmatch(err.Error())`:                                1,
		`_ = strings.NewReplacer("a", "b").Replace(err.Error())`:                     1,
		`text := strings.ToLower(err.Error()); _, _, _ = strings.Cut(text, "; ")`:    1,
		`var text = fmt.Sprint(err); _ = strings.Index(text, "x")`:                   1,
		`g(1, err.Error()) }; func g(n int, s string) { strings.HasPrefix(s, "x")`:   1,
		`g(err.Error(), "") }; func g(a, b string) { strings.HasPrefix(b, "x")`:      0,
		`_ = err.Error() == "EOF"`:                                                   1,
		`switch err.Error() { case "EOF": }`:                                         1,
		`_ = err.Error() != logged || row.Message == ""`:                             0,
		`_ = strings.ReplaceAll(err.Error(), "\n", "; ")`:                            0,
		`_ = strings.TrimSpace(err.Error()) + strings.TrimPrefix(name, "dfs:")`:      0,
		`_ = dfs.ReasonOf(err) == dfs.Absent && strings.Contains(name, " that key")`: 0,
	} {
		file, err := parse("client/x.go", "x.go", "package client\nfunc f() { "+body+" }\n")
		if err != nil {
			t.Fatal(err)
		}
		if got := errorTextReads(file); len(got) != want {
			t.Errorf("%s: %v, want %d", body, got, want)
		}
	}
	for line, want := range map[string]bool{
		`/^the quota of (.*)/s.exec(message)`: true,
		`error.message.includes('versions')`:  true,
		`error.message === 'gone'`:            true,
		`error.code === 'over_quota'`:         false,
		`state.message === message`:           false,
	} {
		if scriptReadsMessage.MatchString(line) != want {
			t.Errorf("%s: want %v", line, want)
		}
	}
}

// driverSources returns the Go files of the CSI driver, which is a module of its own.
func driverSources(t *testing.T) (all []*source) {
	err := filepath.WalkDir("../../packaging/csi", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") {
			return err
		}
		file, err := parse(strings.TrimPrefix(filepath.ToSlash(name), "../../"), name, nil)
		all = append(all, file)
		return err
	})
	if err != nil || len(all) == 0 {
		t.Fatalf("the CSI driver has %d Go files: %v", len(all), err)
	}
	return all
}

type errorTextRead struct{ function, place string }

// errorTextReads follows the text of errors through the variables of a file, and into its functions.
func errorTextReads(file *source) (reads []errorTextRead) {
	flow := textFlow{functions: map[string]*ast.FuncDecl{}, holders: map[textHolder]bool{}}
	var functions []*ast.FuncDecl
	for _, declaration := range file.tree.Decls {
		if function, ok := declaration.(*ast.FuncDecl); ok {
			functions = append(functions, function)
			flow.functions[function.Name.Name] = function
		}
	}
	for known := -1; known < len(flow.holders); {
		known = len(flow.holders)
		for _, function := range functions {
			ast.Inspect(function, func(n ast.Node) bool { flow.spread(function, n); return true })
		}
	}
	for _, function := range functions {
		ast.Inspect(function, func(n ast.Node) bool {
			if flow.reads(function, n) {
				reads = append(reads, errorTextRead{fmt.Sprint(file.dir, ".", function.Name.Name), file.place(n.Pos())})
			}
			return true
		})
	}
	return reads
}

// textHolder is a variable or a parameter that may hold the text of an error.
type textHolder struct {
	function *ast.FuncDecl
	name     string
}

type textFlow struct {
	functions map[string]*ast.FuncDecl
	holders   map[textHolder]bool
}

// isText tells whether an expression is the text of an error, or is made of it.
func (f textFlow) isText(in *ast.FuncDecl, e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		return f.holders[textHolder{in, e.Name}]
	case *ast.SelectorExpr:
		return e.Sel.Name == "Message"
	case *ast.SliceExpr:
		return f.isText(in, e.X)
	case *ast.BinaryExpr:
		return e.Op == token.ADD && (f.isText(in, e.X) || f.isText(in, e.Y))
	case *ast.CallExpr:
		name := calledName(e)
		return len(e.Args) == 0 && (name == "Error" || name == "Message") || name == "MessageOf" || name == "DetailOf" ||
			slices.ContainsFunc(e.Args, func(argument ast.Expr) bool {
				variable, _ := argument.(*ast.Ident)
				return f.isText(in, argument) || strings.HasPrefix(name, "Sprint") && variable != nil && variable.Name == "err"
			})
	}
	return false
}

// spread notes the holders that an assignment or a call makes.
func (f textFlow) spread(in *ast.FuncDecl, n ast.Node) {
	hold := func(function *ast.FuncDecl, variable, value ast.Expr) {
		if name, ok := variable.(*ast.Ident); ok && f.isText(in, value) {
			f.holders[textHolder{function, name.Name}] = true
		}
	}
	switch n := n.(type) {
	case *ast.AssignStmt:
		for i, value := range n.Rhs {
			hold(in, n.Lhs[i], value)
		}
	case *ast.ValueSpec:
		for i, value := range n.Values {
			hold(in, n.Names[i], value)
		}
	case *ast.CallExpr:
		if called := f.functions[calledName(n)]; called != nil {
			var parameters []*ast.Ident
			for _, field := range called.Type.Params.List {
				parameters = append(parameters, field.Names...)
			}
			for i := range min(len(parameters), len(n.Args)) {
				hold(called, parameters[i], n.Args[i])
			}
		}
	}
}

// reads tells whether a node depends on the words of an error. To join its lines does not.
func (f textFlow) reads(in *ast.FuncDecl, n ast.Node) bool {
	switch n := n.(type) {
	case *ast.CallExpr:
		if !matchers.MatchString(calledName(n)) || len(n.Args) == 0 || len(n.Args) > 1 && literalOf(n.Args[1]) == `"\n"` {
			return false
		}
		return f.isText(in, n.Args[0])
	case *ast.BinaryExpr:
		return (n.Op == token.EQL || n.Op == token.NEQ) && f.isText(in, n.X) && len(literalOf(n.Y)) > len(`""`)
	case *ast.SwitchStmt:
		return f.isText(in, n.Tag)
	}
	return false
}

func calledName(call *ast.CallExpr) string {
	switch called := call.Fun.(type) {
	case *ast.Ident:
		return called.Name
	case *ast.SelectorExpr:
		return called.Sel.Name
	}
	return ""
}

// literalOf returns a string literal with its quotes, and "" for any other expression.
func literalOf(e ast.Expr) string {
	if literal, ok := e.(*ast.BasicLit); ok && literal.Kind == token.STRING {
		return literal.Value
	}
	return ""
}
