package compat

import (
	"bytes"
	"errors"
	"flag"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

var (
	binary = flag.String("binary", "", "absolute path of the dfs binary to check")
	record = flag.String("record", "", "the version of that binary, like 0.5.0, to add it to testdata")
)

func needBinary(t *testing.T) {
	t.Helper()
	if *binary == "" {
		t.Skip("needs a dfs binary: run 'make suite NAME=compat'")
	}
}

// forEachRelease runs check with the file of that name of each release that has one.
func forEachRelease(t *testing.T, name string, check func(t *testing.T, version, file string)) {
	needBinary(t)
	files, err := filepath.Glob(sample("[0-9]*", name))
	if err != nil || len(files) == 0 {
		t.Fatalf("no release has recorded %s: %v", name, err)
	}
	for _, file := range files {
		version := filepath.Base(filepath.Dir(file))
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			check(t, version, file)
		})
	}
}

func sample(version, name string) string { return filepath.Join("testdata", version, name) }

// unpack returns a new directory with the content of a sample.
func unpack(t *testing.T, file string) string {
	dir := t.TempDir()
	output(t, exec.Command("tar", "-xzf", file, "--no-same-owner", "-C", dir))
	return dir
}

// TestRecord adds the samples that a release lacks.
func TestRecord(t *testing.T) {
	if *record == "" {
		t.Skip("run by 'make compat-record'")
	}
	if err := os.MkdirAll(sample(*record, ""), 0o755); err != nil {
		t.Fatal(err)
	}
	recorded := 0
	for _, kind := range []struct {
		name  string
		since uint64 // the first level that has it
		write func(t *testing.T, version string) []byte
	}{
		{commandsFile, fsm.MinLevel, writeCommands},
		{dataFile, fsm.MinLevel, writeData},
		{serverFile, fsm.PolicyLevel, writeServer},
		{backupsFile, fsm.PolicyLevel, writeBackups}, // reads dataFile
		{threeServersFile, fsm.PolicyLevel, writeThreeServers},
		{encryptedFile, dfs.ConfigLevel, writeEncrypted},
	} {
		file := sample(*record, kind.name)
		if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) || levelOf(t, *record) < kind.since {
			continue
		}
		content := kind.write(t, *record)
		if t.Failed() {
			return
		}
		if err := os.WriteFile(file, content, 0o644); err != nil {
			t.Fatal(err)
		}
		recorded++
	}
	if recorded == 0 {
		t.Fatalf("%s is recorded already", *record)
	}
}

// output runs a command, which must succeed.
func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v: %s%s", strings.Join(cmd.Args, " "), err, out, stderr.Bytes())
	}
	return string(out)
}
