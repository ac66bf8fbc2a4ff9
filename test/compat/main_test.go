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

// forEachRelease runs check with a file of each release in testdata.
func forEachRelease(t *testing.T, name string, check func(t *testing.T, version, file string)) {
	dirs, err := filepath.Glob("testdata/[0-9]*")
	if err != nil || len(dirs) == 0 {
		t.Fatalf("no release is recorded: %v", err)
	}
	for _, dir := range dirs {
		version := filepath.Base(dir)
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			check(t, version, filepath.Join(dir, name))
		})
	}
}

func TestRecord(t *testing.T) {
	if *record == "" {
		t.Skip("run by 'make compat-record'")
	}
	writers := map[string]func() []byte{
		commandsFile: func() []byte { return formatCommands(readCommands(t)) },
		dataFile:     func() []byte { return writeData(t, *record) },
	}
	if hasServers(t, *record) {
		writers[serverFile] = func() []byte { return writeServer(t, *record) }
	}
	if hasEncryption(t, *record) {
		writers[encryptedFile] = func() []byte { return writeEncrypted(t, *record) }
	}
	dir := filepath.Join("testdata", *record)
	missing := make(map[string][]byte)
	for name, write := range writers {
		if _, err := os.Stat(filepath.Join(dir, name)); errors.Is(err, fs.ErrNotExist) {
			missing[name] = write()
		}
	}
	if len(missing) == 0 {
		t.Fatalf("%s is recorded already", dir)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, content := range missing {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o644); err != nil {
			t.Fatal(err)
		}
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
