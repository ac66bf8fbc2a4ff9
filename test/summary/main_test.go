package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSummaryOfRealRuns(t *testing.T) {
	for name, test := range map[string]struct {
		body          string
		fails         bool
		shown, hidden string
	}{
		"pass":    {`t.Log("chatter")`, false, "ok  \tsample", "chatter"},
		"skip":    {`t.Log("chatter"); t.Skip("it needs root")`, false, "skipped TestOne: it needs root\n", "chatter"},
		"fail":    {`t.Run("good", func(t *testing.T) { t.Log("chatter") }); t.Error("cause")`, true, "s)\n    one_test.go:3: cause\nFAIL\n", "chatter"},
		"crash":   {`go func() { panic("cause") }(); <-t.Context().Done()`, true, "panic: cause", "=== RUN"},
		"compile": {`cause`, true, "undefined: cause", "{"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for file, text := range map[string]string{
				"go.mod":      "module sample\ngo 1.27\n",
				"one_test.go": "package sample\nimport \"testing\"\nfunc TestOne(t *testing.T) { " + test.body + " }\n",
			} {
				if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			var printed strings.Builder
			err := run([]string{"go", "test", "-C", dir, "-vet=off", "-json"}, &printed)
			if got := printed.String(); (err != nil) != test.fails || !strings.Contains(got, test.shown) || strings.Contains(got, test.hidden) {
				t.Errorf("%v, and it printed %q", err, got)
			}
		})
	}
}
