//go:build coverage

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime/coverage"
	"time"

	"github.com/dfs-go/dfs-go/cmd/internal/cli"
)

// coverageDir is set by scripts/coverage.sh when it links, since tests clear the environment.
var coverageDir string

// GOCOVERDIR is set in a variable's initializer, because that runs before the coverage runtime reads it.
var _ = os.Setenv("GOCOVERDIR", coverageDir)

func main() {
	go keepSaving()
	os.Exit(cli.Execute(cli.Main))
}

// keepSaving saves the coverage counters every second. The runtime saves them only at an exit, and tests kill most of
// their processes.
func keepSaving() {
	time.Sleep(time.Second)
	dir, err := os.MkdirTemp(coverageDir, "running")
	for err == nil {
		err = saveCounters(dir)
		time.Sleep(time.Second)
	}
	fmt.Fprintln(os.Stderr, "coverage:", err)
}

// saveCounters replaces the counters in a directory.
func saveCounters(dir string) error {
	older, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	if err := coverage.WriteCountersDir(dir); err != nil {
		return err
	}
	for _, entry := range older {
		if err := os.Remove(filepath.Join(dir, entry.Name())); err != nil {
			return err
		}
	}
	return nil
}
