package cli_test

import (
	"cmp"
	"errors"
	"flag"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/cmd/internal/cli"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

var (
	findSeed   = flag.Uint64("find-seed", 0, "seed of TestFindAgreesWithGNUFind; 0 takes a new one")
	findRounds = flag.Int("find-rounds", 150, "expressions that TestFindAgreesWithGNUFind tries")
)

// operatorOfNewCluster starts a cluster, and returns a function that runs dfs as its operator.
func operatorOfNewCluster(t *testing.T) func(args ...string) result {
	cluster, _ := inproc.Run(t, 1, 2)
	global := []string{"--namenodes", cluster.URLs()[0], "--secret-file", cluster.SecretFile()}
	return func(args ...string) result { return run(t, cli.ClientMain, "", slices.Concat(global, args)...) }
}

// findFuzzer makes random trees, and random expressions in the spellings of dfs and of GNU find.
type findFuzzer struct {
	*rand.Rand
	paths []string
}

// The names are ASCII: glibc also tries a pattern byte by byte, so that both ? and ?? match é.
var (
	oddNames = []string{"a", "A", "b.log", "B.LOG", ".hidden", "a b", "r[1]", "r1", "*", "why?", `back\slash`, "-name", "!", "^", "~", "]", "x-y", "{a,b}", "[", "7"}
	oddParts = []string{"*", "*", "*", "?", "a", "r", ".", ".log", "B", "[a-c]", "[!a]", "[^.]", "[]a]", "[x-]", "[1]", `\[`, `\*`, `\?`, `\\`, "[[:digit:]]", "[![:alpha:]]", "]", "{a,b}"}
	firstDay = time.Date(2001, 1, 1, 0, 0, 0, 0, time.UTC)
)

func pick[T any](f *findFuzzer, from []T) T { return from[f.IntN(len(from))] }

func (f *findFuzzer) fill(dir string, depth int) (err error) {
	for _, i := range f.Perm(len(oddNames))[:8-2*depth] {
		name := filepath.Join(dir, oddNames[i])
		f.paths = append(f.paths, name)
		switch kind := f.IntN(6); {
		case kind < 2 && depth < 3:
			err = errors.Join(err, os.Mkdir(name, 0o755), f.fill(name, depth+1))
		case kind == 2:
			err = errors.Join(err, os.Symlink(pick(f, oddNames), name))
		default:
			at := firstDay.AddDate(0, 0, f.IntN(5))
			err = errors.Join(err, os.WriteFile(name, make([]byte, f.IntN(5)), 0o644), os.Chtimes(name, at, at))
		}
	}
	return err
}

func (f *findFuzzer) pattern() (pattern string) {
	if name := pick(f, oddNames); f.IntN(3) == 0 {
		return name
	}
	for range 1 + f.IntN(3) {
		pattern += pick(f, oddParts)
	}
	return pattern
}

func (f *findFuzzer) expression(depth int) (ours, gnu []string) {
	same := func(words ...string) (_, _ []string) { return words, words }
	// Directories and links have other sizes and times in the cluster, so these tests are for files.
	ofFiles := func(words ...string) []string {
		return slices.Concat([]string{"(", "-type", "f"}, words, []string{")"})
	}
	size, day := strconv.Itoa(f.IntN(5)), firstDay.AddDate(0, 0, f.IntN(5))
	switch kind := f.IntN(8 + 3*depth); kind {
	case 0, 1:
		return same(pick(f, []string{"-name", "-iname"}), f.pattern())
	case 2:
		return same(pick(f, []string{"-path", "-ipath"}), "*/"+f.pattern()+pick(f, []string{"", "/*"}))
	case 3:
		return same("-type", pick(f, []string{"f", "d", "l", "f,l"}))
	case 4:
		return ofFiles("-larger", size), ofFiles("-size", "+"+size+"c")
	case 5:
		return ofFiles("-smaller", size), ofFiles("-size", "-"+size+"c")
	case 6:
		return ofFiles("-newer", day.Format(time.RFC3339)), ofFiles("-newermt", day.Format(time.RFC3339))
	case 7:
		return ofFiles("-older", day.Format(time.RFC3339)), ofFiles("!", "-newermt", day.Add(-time.Second).Format(time.RFC3339))
	}
	a, gnuA := f.expression(depth - 1)
	b, gnuB := f.expression(depth - 1)
	form := pick(f, [][3]string{{"", "", ""}, {"", "-a", ""}, {"", "-o", ""}, {"(", "-or", ")"}, {"!", "", ""}, {"-not (", "-and", ")"}, {"", "-o !", ""}})
	join := func(a, b []string) []string {
		return slices.Concat(strings.Fields(form[0]), a, strings.Fields(form[1]), b, strings.Fields(form[2]))
	}
	return join(a, b), join(gnuA, gnuB)
}

// TestFindAgreesWithGNUFind stores a random tree under its local path, and compares what both
// programs print. The order may differ.
func TestFindAgreesWithGNUFind(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		if version, _ := exec.Command("find", "--version").Output(); !strings.Contains(string(version), "GNU findutils") {
			if os.Getenv("CI") == "true" {
				t.Fatal("GNU find is not installed")
			}
			t.Skip("needs GNU find")
		}
		seed := cmp.Or(*findSeed, rand.Uint64())
		t.Logf("-find-seed %d", seed)
		root := t.TempDir()
		f := &findFuzzer{Rand: rand.New(rand.NewPCG(seed, 0))}
		if err := f.fill(root, 0); err != nil {
			t.Fatal(err)
		}
		dfs := operatorOfNewCluster(t)
		if got := dfs("put", "-r", "--preserve", root, root); got.code != 0 {
			t.Fatal(got.errors)
		}
		nonEmpty := 0
		for range *findRounds {
			start := []string{pick(f, []string{root, root, pick(f, f.paths)})}
			for _, option := range []string{"-mindepth", "-maxdepth"} {
				if f.IntN(4) == 0 {
					start = append(start, option, strconv.Itoa(f.IntN(4)))
				}
			}
			ours, gnu := f.expression(f.IntN(4))
			action, separator := []string(nil), "\n"
			if f.IntN(2) == 0 {
				action, separator = []string{"-print0"}, "\x00"
			}
			reference := exec.Command("find", slices.Concat(start, gnu, action)...)
			reference.Env = []string{"LC_ALL=C"}
			want, err := reference.Output()
			if err != nil {
				t.Fatalf("%q: %v", reference.Args, err)
			}
			args := slices.Concat([]string{"find"}, start, ours, action)
			got := dfs(args...)
			sorted := func(text string) []string { return slices.Sorted(strings.SplitSeq(text, separator)) }
			if got.code != 0 || !slices.Equal(sorted(got.out), sorted(string(want))) {
				t.Fatalf("%q: exit %d %s\n got %q\nwant %q", args, got.code, got.errors, sorted(got.out), sorted(string(want)))
			}
			if len(want) > 0 {
				nonEmpty++
			}
		}
		if t.Logf("%d of %d expressions found something", nonEmpty, *findRounds); nonEmpty == 0 {
			t.Error("nothing was compared")
		}
	})
}

// TestDryRunPredictsTheRealRun runs each command with --dry-run, which must change nothing, and
// then without. Both must succeed or fail alike, with the same error codes.
func TestDryRunPredictsTheRealRun(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		dfs := operatorOfNewCluster(t)
		for _, line := range []string{
			"touch /d/f /d/g /d/sub/x /e/f /e/d /q/one /kept/k /z/only", "mkdir /empty /e/sub", "ln -s d /link",
			"quota set /q --files 2", "snapshot create /kept s", "touch /kept/new",
		} {
			if got := dfs(strings.Fields(line)...); got.code != 0 {
				t.Fatal(line, got.errors)
			}
		}
		for _, test := range []struct{ line, code string }{
			{"rm /d", "not_empty"}, {"rm /none", "not_found"}, {"rm -r --permanent /kept", "conflict"}, {"rm /kept/.snapshot/s/k", "invalid"},
			{"mv /d/f /e", "exists"}, {"mv /d /d/sub", "invalid"}, {"mv /d /link/sub", "invalid"}, {"mv /d/f /none/", "not_found"},
			{"mv -f /d /e", "not_directory"}, {"mv -f /e/sub /d", "not_empty"}, {"mv -f /e/d /", "is_directory"}, {"mv /d /q", "over_quota"},
			{"cp /d/f /e", "exists"}, {"cp -f /d/f /d/f", "invalid"}, {"cp -r /d /q", "over_quota"}, {"cp /d/f /kept/.snapshot/s/", "invalid"},
			{"snapshot restore /kept none", "not_found"}, {"snapshot restore /kept s --to /d", "exists"},
			{"rm -f /none", ""}, {"rm /z/only /z", ""}, {"cp /d/f /new/f", ""}, {"mv -f /d/f /e", ""}, {"mv /q/one /q/two", ""},
			{"snapshot restore /kept s", ""}, {"mv /d/g /e/f /q", "over_quota"}, {"rm -r /e /e/f", "not_found"}, {"trash empty", ""},
		} {
			state := func() string { return dfs("ls", "-R").out + dfs("trash", "ls").out }
			args, before := append(strings.Fields(test.line), "-v"), state()
			dry := dfs(append(args, "--dry-run")...)
			if after := state(); after != before {
				t.Fatalf("%s --dry-run has changed\n%s\nto\n%s", test.line, before, after)
			}
			for name, got := range map[string]result{"dry": dry, "real": dfs(args...)} {
				if (got.code == 0) != (test.code == "") || test.code != "" && !strings.Contains(got.errors, "("+test.code+")") {
					t.Errorf("%s, %s run: exit %d, %q; want %q", test.line, name, got.code, got.errors, test.code)
				}
			}
		}
	})
}
