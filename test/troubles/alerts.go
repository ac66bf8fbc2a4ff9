//go:build linux

package troubles

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// samples are the values of series, which are written as Prometheus does.
type samples map[string]string

// rulesFile is where the alert rules are.
func rulesFile() string {
	const relative = "../../docs/monitoring/alerts.yml" // from test/troubles and test/browser
	absolute, err := filepath.Abs(relative)
	if err != nil {
		return relative // reading it reports the cause
	}
	return absolute
}

// metricURLs returns the base URLs of the running nodes, by the name of the instance.
func (s *scene) metricURLs() map[string]string {
	urls := make(map[string]string)
	for _, id := range s.NameNodes() {
		if s.Running(id) {
			urls["namenode-"+id] = s.URL(id)
		}
	}
	for _, n := range s.last.DataNodes {
		// A DataNode on another machine shows its metrics through a NameNode only.
		if n.State == "up" && strings.Contains(n.URL, "//127.") {
			urls["datanode-"+n.ID] = n.URL
		}
	}
	return urls
}

// scrape reads the metrics that the rules use from all nodes that answer. At first it has promtool judge the names of all.
func (s *scene) scrape() samples {
	s.t.Helper()
	all := make(samples)
	rules, err := os.ReadFile(rulesFile())
	s.must(err)
	for id, url := range s.metricURLs() {
		text, err := s.admin.Metrics(s.t.Context(), url)
		if err != nil {
			s.t.Logf("no metrics of %s: %v", id, err)
			continue
		}
		if s.well == nil && strings.HasSuffix(id, "1") {
			if output, err := s.promtool(text, "check", "metrics"); err != nil {
				s.t.Errorf("the metrics of %s: %v: %s", id, err, output)
			}
		}
		for line := range strings.Lines(text) {
			space := strings.LastIndexByte(line, ' ')
			if name, labels, _ := strings.Cut(line[:max(space, 0)], "{"); strings.HasPrefix(name, "dfs_") && bytes.Contains(rules, []byte(name)) {
				all[fmt.Sprintf(`%s{instance=%q,%s}`, name, id, strings.TrimSuffix(labels, "}"))] = strings.TrimSpace(line[space:])
			}
		}
	}
	return all
}

// checkAlerts has Prometheus evaluate the rules as they are, for a cluster that was as before for ten
// minutes and then stays as it is now for two hours. Without alerts, none may fire, and the cluster has
// always been as it is now. It returns the samples that have passed.
func (s *scene) checkAlerts(before samples, alerts []string) samples {
	s.t.Helper()
	// The metrics of the leader are those of its last round, and a scrape may fall into an election.
	for deadline := time.Now().Add(time.Minute); ; s.status() {
		now := s.scrape()
		if alerts == nil {
			before = now
		}
		output, err := s.evaluate(before, now, alerts)
		if err == nil {
			return now
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("the alerts that fire are not %v: %v: %s", alerts, err, output)
		}
	}
}

func (s *scene) evaluate(before, after samples, alerts []string) (string, error) {
	s.t.Helper()
	var test strings.Builder
	fmt.Fprintf(&test, "rule_files: [%q]\nevaluation_interval: 1m\ntests:\n- interval: 1m\n  input_series:\n", rulesFile())
	for series, value := range after {
		first := "_x10"
		if was, there := before[series]; there {
			first = was + "+0x9"
		}
		fmt.Fprintf(&test, "  - {series: %q, values: \"%s %s+0x120\"}\n", series, first, value)
	}
	test.WriteString("  promql_expr_test:\n")
	if alerts == nil {
		test.WriteString("  - {expr: 'max_over_time(ALERTS[2h])', eval_time: 2h, exp_samples: []}\n")
	}
	for _, name := range alerts {
		fmt.Fprintf(&test, "  - {expr: 'max(max_over_time(ALERTS{alertname=%q,alertstate=\"firing\"}[110m]))', eval_time: 2h, exp_samples: [{labels: '{}', value: 1}]}\n", name)
	}
	file := s.Path("alerts-test.yml")
	s.must(os.WriteFile(file, []byte(test.String()), 0o600))
	return s.promtool("", "test", "rules", file)
}

// promtool passes, with a message, where it is not installed.
func (s *scene) promtool(input string, args ...string) (string, error) {
	if _, err := exec.LookPath("promtool"); err != nil {
		s.t.Log("SKIPPED: promtool is not installed, so metrics and alerts are not checked")
		return "", nil
	}
	command := exec.CommandContext(s.t.Context(), "promtool", args...)
	command.Stdin = strings.NewReader(input)
	output, err := command.CombinedOutput()
	return string(output), err
}
