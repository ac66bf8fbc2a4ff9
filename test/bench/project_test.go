//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const (
	cFiles, headersEach   = 16, 10 // the latter in each of three directories
	packages, modulesEach = 5, 12
	projectFiles          = cFiles + 3*headersEach + packages*(modulesEach+1)

	copyProject  = `mkdir project; tar c -C "$1" --exclude=.git . | tar x -C project; sync .`
	buildProject = `cd project; out=$(mktemp -d -p .); for c in src/*.c; do gcc -Iinclude{0,1,2} -c "$c" -o "$out/${c##*/}.o"; done; sync ..`

	searchers   = 10
	searchPause = 100 * time.Millisecond // they earn delegations, but leave the processors to the writer
)

// makeProject writes a C program and Python packages into a local git repository.
func makeProject(t *turn) (dir string) {
	dir = t.TempDir()
	write := func(name, text string) {
		name = filepath.Join(dir, name)
		t.must(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o644))
	}
	includes := "#include <stdio.h>\n#include <stdlib.h>\n#include <string.h>\n#include <unistd.h>\n"
	for i := range 3 * headersEach {
		write(fmt.Sprintf("include%d/h%d.h", i%3, i), fmt.Sprintf("int h%d(const char *);\n", i))
		includes += fmt.Sprintf("#include <h%d.h>\n", i)
	}
	for i := range cFiles {
		write(fmt.Sprintf("src/f%d.c", i), fmt.Sprintf("%sint h%d(const char *s) { return puts(s); }\n", includes, i))
	}
	for i := range packages {
		imports := ""
		for j := range modulesEach {
			write(fmt.Sprintf("lib/p%d/m%d.py", i, j), strings.Repeat("def f(x): return x + 1\n", 100))
			imports += fmt.Sprintf("from . import m%d\n", j)
		}
		write(fmt.Sprintf("lib/p%d/__init__.py", i), imports)
	}
	t.shell(dir, `git init -q; git add .; git -c user.name=bench -c user.email=bench@example.com commit -qm project; python3 -m compileall -q lib`)
	return dir
}

// develop clones, builds and imports a project, and then does so again over a link with delay.
func develop(t *turn, f sharedFiles, aims mountAims) {
	local := makeProject(t)
	python := strings.TrimSpace(string(t.shell(local, `python3 -c 'import sys; print(sys.executable)'`).output)) // python3 may be a slow wrapper
	t.shell(f.dir, copyProject, local)
	measure := func(link string, build, importing float64) {
		t.record("`git clone`"+link+", files per second", f.rate(t, projectFiles, `git clone -q "file://$1" "$(mktemp -d -p .)"; sync .`, local))
		t.record("C build"+link+", files per second", f.rate(t, cFiles, buildProject), times(build, "CephFS"))
		t.record("Python import"+link+", modules per second",
			f.rate(t, packages*(modulesEach+1), `cd project/lib; "$1" -S -B -c "import $(echo p? | tr ' ' ,)"`, python), times(importing, "CephFS"))
		t.record("missing names"+link+", per second", lookUpMissing(t, f), times(aims.missing, "CephFS"))
	}
	measure("", aims.build, aims.importing)
	undo := faults.DelayLoopback(t, t.roundTrip()/2)
	defer undo()
	measure(fmt.Sprintf(" with a round trip of %d ms", t.roundTrip().Milliseconds()), 0, 0)
}

func expectMissing(name string) error {
	if _, err := os.Lstat(name); !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s is not missing: %v", name, err)
	}
	return nil
}

// lookUpMissing lists the directory first. Only then does the mount of CephFS know what is missing there.
func lookUpMissing(t *turn, f sharedFiles) float64 {
	f.remount()
	dir := filepath.Join(f.dir, "project/src")
	_, err := os.ReadDir(dir)
	t.must(err)
	return t.forAWhile(1, func(_ context.Context, i int) error { return expectMissing(fmt.Sprint(dir, "/", i)) })
}

// writeBesideSearchers returns the rate of a writer while other mounts look up names in its directory and in those
// beside it, over its rates before and after.
func writeBesideSearchers(t *turn, f sharedFiles) float64 {
	var others []string
	for range searchers {
		others = append(others, f.another())
	}
	page := noise(smallSize)
	write := func(prefix string) float64 {
		return t.forAWhile(1, func(_ context.Context, i int) error {
			return writeDurably(fmt.Sprint(f.dir, "/project/src/", prefix, i), page, len(page))
		})
	}
	before := write("before")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var searching errgroup.Group
	for _, dir := range others {
		searching.Go(func() error {
			for i := 0; ctx.Err() == nil; i++ {
				sub := []string{".", "src", "include0"}[i%3]
				if err := expectMissing(fmt.Sprint(dir, "/project/", sub, "/missing", i)); err != nil {
					return err
				}
				time.Sleep(searchPause)
			}
			return nil
		})
	}
	time.Sleep(2 * time.Second) // they hold their leases by now
	beside := write("beside")
	stop()
	t.must(searching.Wait())
	return 2 * beside / (before + write("after"))
}
