//go:build linux

package protocols

import (
	"encoding/json"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const suites = "../suites"

// build makes a program of the module with the suites.
func build(t *testing.T, source string) string {
	program := filepath.Join(t.TempDir(), "program")
	run(t, suites, nil, "go", "build", "-o", program, source)
	return program
}

// listed returns the patterns that a section of known-failures.md has in the first column of its table.
func listed(t *testing.T, title string) (patterns []string) {
	_, section, found := strings.Cut(readFile(t, "known-failures.md"), "\n## "+title+"\n")
	if section, _, _ = strings.Cut(section, "\n## "); !found {
		t.Fatalf("known-failures.md has no section %q", title)
	}
	for _, cell := range regexp.MustCompile(`(?m)^\|[^|]*`).FindAllString(section, -1) {
		for _, name := range regexp.MustCompile("`(.*?)`").FindAllStringSubmatch(cell, -1) {
			patterns = append(patterns, name[1])
		}
	}
	return patterns
}

// explain takes from failed the cases that a section lists, and returns how many those are. A
// pattern that explains nothing has to go.
func explain(t *testing.T, title string, failed map[string]string) int {
	before := len(failed)
	for _, pattern := range listed(t, title) {
		left := len(failed)
		maps.DeleteFunc(failed, func(name, _ string) bool { matches, _ := path.Match(pattern, name); return matches })
		if len(failed) == left {
			t.Errorf("known-failures.md lists %s, which does not fail", pattern)
		}
	}
	return before - len(failed)
}

func unexplained(t *testing.T, failed map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		t.Errorf("%s: %.400s", name, failed[name])
	}
}

func TestSuiteOfVersitygw(t *testing.T) {
	t.Parallel()
	g := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2}).gateway("gateway", "--s3-region", "us-east-1")
	home := t.TempDir()
	printed := run(t, home, append(g.environment(home), "AWS_ENDPOINT_URL=http://127.0.0.1:"+g.s3), build(t, "./versitygw"))
	passed, failed := strings.Count(printed, "PASS \x1b[0m"), make(map[string]string)
	for _, line := range regexp.MustCompile(`FAIL \x1b\[0m(\w+)(.*)`).FindAllStringSubmatch(printed, -1) {
		failed[line[1]] = line[2]
	}
	beside, differ := explain(t, "versitygw: cases that do not apply", failed), explain(t, "versitygw: cases that fail", failed)
	unexplained(t, failed)
	t.Logf("%d pass, %d fail, %d do not apply", passed, differ, beside)
	if passed < 480 || passed < 19*differ {
		t.Error("too few cases pass")
	}
}

func TestSuiteOfMinioGo(t *testing.T) {
	t.Parallel()
	g := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2}).gateway("gateway")
	home := t.TempDir()
	source := strings.TrimSpace(run(t, suites, nil, "go", "list", "-f", "{{.Dir}}", "github.com/minio/minio-go/v7"))
	source = source[strings.LastIndex(source, "\n")+1:] + "/functional_tests.go" // it may have said what it downloads
	printed := run(t, home, append(g.environment(home),
		"SERVER_ENDPOINT=127.0.0.1:"+g.s3, "ACCESS_KEY=alice", "SECRET_KEY="+g.site.key, "MINT_MODE=full", "RUN_ON_FAIL=1", "ENABLE_KMS=0"), build(t, source))
	counts, failed := make(map[string]int), make(map[string]string)
	for line := range strings.Lines(printed) {
		var result struct{ Name, Status, Message, Error string }
		if json.Unmarshal([]byte(line), &result) == nil {
			if counts[result.Status]++; result.Status == "FAIL" {
				failed[strings.TrimPrefix(result.Name, "minio-go: ")] = result.Message + ": " + result.Error
			}
		}
	}
	explain(t, "minio-go: cases that fail", failed)
	unexplained(t, failed)
	if t.Log(counts); counts["PASS"] < 40 {
		t.Error("too few cases pass")
	}
}

// TestProgramsOfThePages runs the programs in Go that pages show.
func TestProgramsOfThePages(t *testing.T) {
	t.Parallel()
	g := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2}).gateway("gateway")
	for page, module := range map[string]string{"minio-go": suites, "go": "../outside"} {
		text := readPages(t)[page]
		home, program := t.TempDir(), regexp.MustCompile("(?ms)^```go\n(.*?)^```$").FindStringSubmatch(text)[1]
		writeHome(t, home, "main.go", strings.ReplaceAll(program, "9100", g.s3))
		run(t, module, nil, "go", "build", "-o", home+"/program", home+"/main.go")
		if printed := run(t, home, append(g.environment(home), "DFS_KEY="+g.site.key), home+"/program"); printed != "Hello!\n" {
			t.Errorf("%s prints %q", page, printed)
		}
	}
}
