package lint

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"testing"
)

// secretName matches what the packages that hold secrets call them.
var secretName = regexp.MustCompile(`(?i)(secret|proof|claim|claimOf|bearer|authorization|mac|^sum|^of|^OfResponse)$`)

// comparisonBreaches finds secrets that are compared in a time that depends on them.
func comparisonBreaches(file *source) (breaches []string) {
	hasSecrets := file.dir == "namenode/internal/api" || within(file.dir, "internal/auth/credential", "internal/auth/accesstoken", "namenode/internal/api/security", "datanode/enrolment")
	if file.test || !hasSecrets {
		return nil
	}
	ast.Inspect(file.tree, func(n ast.Node) bool {
		var operands []ast.Expr
		switch n := n.(type) {
		case *ast.BinaryExpr:
			if _, constant := n.Y.(*ast.BasicLit); !constant && lastName(n.Y) != "nil" && (n.Op == token.EQL || n.Op == token.NEQ) {
				operands = []ast.Expr{n.X, n.Y}
			}
		case *ast.CallExpr:
			if slices.Contains([]string{"bytes.Equal", "bytes.Compare", "slices.Equal", "slices.Contains", "strings.EqualFold", "strings.Compare", "reflect.DeepEqual"}, types.ExprString(n.Fun)) {
				operands = n.Args
			}
		}
		if slices.ContainsFunc(operands, func(e ast.Expr) bool { return secretName.MatchString(lastName(e)) }) {
			breaches = append(breaches, file.place(n.Pos())+": the time that this takes tells of a secret: compare with hmac.Equal")
		}
		return true
	})
	return breaches
}

// lastName returns the name of the variable, field or function that gives a value.
func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	case *ast.SliceExpr:
		return lastName(e.X)
	case *ast.CallExpr:
		if method, ok := e.Fun.(*ast.SelectorExpr); ok && method.Sel.Name == "String" {
			return lastName(method.X)
		}
		if name := lastName(e.Fun); name != "string" && name != "" || len(e.Args) != 1 {
			return name
		}
		return lastName(e.Args[0]) // a conversion
	}
	return ""
}

func TestSecretsAreComparedInConstantTime(t *testing.T) {
	for _, file := range sources(t) {
		for _, breach := range comparisonBreaches(file) {
			t.Error(breach)
		}
	}
	for text, want := range map[string]int{
		"a.Secret == b.Secret": 1, "given != s.of(r)": 1, "bytes.Equal(a, []byte(proof))": 1, "hmac.Equal(a, proof)": 0, `claim == ""`: 0,
		"s.of(r).String() == shown": 1, "id.String() == text": 0,
	} {
		file, err := parse("internal/auth/accesstoken/x.go", "internal/auth/accesstoken/x.go", "package ticket\nvar x = "+text)
		if err != nil || len(comparisonBreaches(file)) != want {
			t.Errorf("the rule does not find %d in %s: %v", want, text, err)
		}
	}
}
