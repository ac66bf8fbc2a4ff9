package lint

import (
	"go/ast"
	"go/token"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// declaredMetrics returns the help of each metric of the daemons: the text that follows its name.
func declaredMetrics(t *testing.T) map[string]string {
	metrics := make(map[string]string)
	isName := regexp.MustCompile(`^dfs_[a-z0-9_]+$`).MatchString
	for _, file := range sources(t) {
		if file.test || !within(file.dir, "namenode", "datanode", "gateway", "dashboard", "internal/diag/buildinfo") {
			continue
		}
		name := ""
		ast.Inspect(file.tree, func(node ast.Node) bool {
			if literal, ok := node.(*ast.BasicLit); ok && literal.Kind == token.STRING {
				text, _ := strconv.Unquote(literal.Value) // the parser has accepted it
				if name != "" {
					metrics[name], name = text, ""
				} else if isName(text) {
					name = text
				}
			}
			return true
		})
	}
	return metrics
}

func TestMetricsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../docs/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}
	metrics := declaredMetrics(t)
	documented := make(map[string]string)
	for _, row := range regexp.MustCompile("(?m)^\\| `(dfs_\\w+)[^`]*` \\|[^|]*\\| (.*) \\|$").FindAllStringSubmatch(string(page), -1) {
		if documented[row[1]] = row[2]; metrics[row[1]] == "" {
			t.Errorf("docs/monitoring.md lists %s, which no daemon has", row[1])
		}
	}
	for name, help := range metrics {
		if documented[name] != help {
			t.Errorf("docs/monitoring.md needs the row\n| `%s{LABELS}` | TYPE | %s |", name, help)
		}
	}
	for _, file := range []string{"alerts.yml", "grafana.json"} {
		content, err := os.ReadFile("../../docs/monitoring/" + file)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range regexp.MustCompile(`\bdfs_\w+`).FindAllString(string(content), -1) {
			if metrics[name] == "" && metrics[strings.TrimSuffix(strings.TrimSuffix(name, "_bucket"), "_count")] == "" {
				t.Errorf("docs/monitoring/%s uses %s, which no daemon has", file, name)
			}
		}
	}
}
