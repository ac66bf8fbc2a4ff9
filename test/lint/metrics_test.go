package lint

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

type metric struct {
	kind, help string
	labels     []string
}

var metricName = regexp.MustCompile(`^dfs_[a-z0-9_]+$`)

// declaredMetrics returns the metrics of the daemons by name. Each is declared by a call: one of
// package prometheus with options, or one of a helper with the name, the help and the labels.
func declaredMetrics(t *testing.T) map[string]metric {
	metrics := make(map[string]metric)
	for _, file := range sources(t) {
		if file.test || !within(file.dir, "namenode", "datanode", "gateway", "dashboard", "internal/diag/inspect") {
			continue
		}
		added := make(map[string][]string) // the labels that a local helper adds, by its name
		ast.Inspect(file.tree, func(node ast.Node) bool {
			switch n := node.(type) {
			case *ast.AssignStmt:
				if helper, ok := n.Rhs[0].(*ast.FuncLit); ok {
					added[types.ExprString(n.Lhs[0])] = labelsIn(helper)
				}
			case *ast.CallExpr:
				if name, m := metricOf(n); metricName.MatchString(name) {
					m.labels = append(m.labels, added[types.ExprString(n.Fun)]...)
					metrics[name] = m
				}
			case *ast.BasicLit: // after the call that it stands in
				if name := stringOf(n); metricName.MatchString(name) && metrics[name].help == "" {
					t.Errorf("%s: %s has no help, or is declared in a way that declaredMetrics does not know", file.place(n.Pos()), name)
				}
			}
			return true
		})
	}
	return metrics
}

// metricOf reads a call as the declaration of a metric. The name of any other call is no metric's.
func metricOf(call *ast.CallExpr) (name string, m metric) {
	if len(call.Args) == 0 {
		return "", m
	}
	m.kind, m.labels = "gauge", labelsIn(call)
	if options, ok := call.Args[0].(*ast.CompositeLit); ok {
		fields := make(map[string]string)
		for _, element := range options.Elts {
			if pair, ok := element.(*ast.KeyValueExpr); ok {
				fields[types.ExprString(pair.Key)] = stringOf(pair.Value)
			}
		}
		name, m.help = fields["Name"], fields["Help"]
		if types.ExprString(options.Type) == "prometheus.HistogramOpts" {
			m.kind = "histogram"
		}
	} else if len(call.Args) > 1 {
		name, m.help = stringOf(call.Args[0]), stringOf(call.Args[1])
		for _, argument := range call.Args[2:] {
			if label := stringOf(argument); label != "" {
				m.labels = append(m.labels, label)
			}
		}
	}
	if strings.HasSuffix(name, "_total") { // promtool holds counters, and only them, to this suffix
		m.kind = "counter"
	}
	return name, m
}

// labelsIn returns the names in the []string and prometheus.Labels literals of a node. It does not
// look into function literals below it.
func labelsIn(root ast.Node) (labels []string) {
	ast.Inspect(root, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.FuncLit:
			return n == root
		case *ast.CompositeLit:
			if name := types.ExprString(n.Type); name != "[]string" && name != "prometheus.Labels" {
				return true
			}
			for _, element := range n.Elts {
				if pair, ok := element.(*ast.KeyValueExpr); ok {
					element = pair.Key
				}
				labels = append(labels, stringOf(element))
			}
		}
		return true
	})
	return labels
}

// stringOf returns the value of a string literal, and "" for any other expression.
func stringOf(expression ast.Expr) string {
	literal, ok := expression.(*ast.BasicLit)
	if !ok || literal.Kind != token.STRING {
		return ""
	}
	text, _ := strconv.Unquote(literal.Value) // the parser has accepted it
	return text
}

func TestAlertsAndChartsUseMetricsThatExist(t *testing.T) {
	metrics := declaredMetrics(t)
	for _, file := range []string{"alerts.yml", "grafana.json"} {
		for _, name := range regexp.MustCompile(`\bdfs_\w+`).FindAllString(readText(t, "../../docs/monitoring/"+file), -1) {
			if metrics[name].help == "" && metrics[strings.TrimSuffix(strings.TrimSuffix(name, "_bucket"), "_count")].help == "" {
				t.Errorf("docs/monitoring/%s uses %s, which no daemon has", file, name)
			}
		}
	}
}
