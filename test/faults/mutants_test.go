//go:build linux

package faults

import (
	"context"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/faults/mutants"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const mutantTimeout = 10 * time.Minute

var mutantsFlag = flag.String("mutants", "", "names with commas between, 'all', or 'sample' for three random ones")

// logLine matches what daemons log: a failed scenario prints much of that behind its reason.
var logLine = regexp.MustCompile(`(?m)^.*Z \[[A-Z]+\] .*\n`)

// TestMutants proves that the scenarios can fail: each is run against binaries
// with a planted bug, and must go red, for the right reason.
func TestMutants(t *testing.T) {
	faults.Duration(t)
	for _, m := range chosenMutants(t) {
		t.Run(m.Name, func(t *testing.T) {
			if m.Scenario == "" {
				t.Skip("there is no scenario for it yet")
			}
			if m.Package == "" && os.Getuid() != 0 {
				t.Skip("most scenarios need root")
			}
			t.Parallel() // most scenarios wait more than they work
			mustFail(t, m)
		})
	}
}

func chosenMutants(t *testing.T) []mutants.Mutant {
	all := mutants.All()
	switch *mutantsFlag {
	case "":
		t.Skip("planted bugs are looked for with 'make suite NAME=mutants'")
	case "all":
		return all
	case "sample":
		faults.Random(t).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		return all[:3]
	}
	var chosen []mutants.Mutant
	for name := range strings.SplitSeq(*mutantsFlag, ",") {
		i := slices.IndexFunc(all, func(m mutants.Mutant) bool { return m.Name == name })
		if i < 0 {
			t.Fatalf("there is no mutant %s", name)
		}
		chosen = append(chosen, all[i])
	}
	return chosen
}

// mustFail runs the test of a mutant in a process of its own.
func mustFail(t *testing.T, m mutants.Mutant) {
	t.Helper()
	dir := t.TempDir()
	overlay, err := m.Overlay("../..", dir)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), mutantTimeout)
	defer cancel()
	var run *exec.Cmd
	if m.Package != "" {
		run = exec.CommandContext(ctx, "go", "test", "-vet=off", "-overlay", overlay, "-run", "^"+m.Scenario+"$", "-count", "1", "-timeout", mutantTimeout.String(), "./"+m.Package)
		run.Args = append(run.Args, m.Flags...)
		run.Dir = "../.."
	} else {
		run = scenario(ctx, t, m, overlay, dir)
	}
	began := time.Now()
	out, err := run.CombinedOutput()
	var exit *exec.ExitError
	switch found := regexp.MustCompile("(?m)^.*(" + m.Symptom + ").*$").Find(out); {
	case err == nil && m.Reruns > 0:
		m.Reruns--
		mustFail(t, m)
	case err == nil:
		t.Errorf("%s did not notice the planted bug:\n%s", m.Scenario, tail(out))
	case !errors.As(err, &exit) || ctx.Err() != nil:
		t.Errorf("%s did not run to its end: %v\n%s", m.Scenario, err, tail(out))
	case found == nil:
		t.Errorf("%s failed for another reason than %q:\n%s", m.Scenario, m.Symptom, tail(logLine.ReplaceAll(out, nil)))
	default:
		t.Logf("%s went red after %s: %s", m.Scenario, time.Since(began).Round(time.Second), found[:min(len(found), 300)])
	}
}

// scenario is a run of the scenario of a mutant, against a binary with that.
func scenario(ctx context.Context, t *testing.T, m mutants.Mutant, overlay, dir string) *exec.Cmd {
	t.Helper()
	binary := filepath.Join(dir, "dfs")
	if err := faults.Build(binary, overlay); err != nil {
		t.Fatal(err)
	}
	run := exec.CommandContext(ctx, os.Args[0], "-test.run", "^"+m.Scenario+"$", "-test.v", "-test.count", "1", "-test.timeout", mutantTimeout.String())
	run.Args = append(run.Args, faults.Flags()...)
	run.Args = append(run.Args, "-binary", binary, "-rounds", strconv.Itoa(m.Rounds))
	// The directory for what a failure leaves goes with this test: the failure is wanted.
	run.Env = append(os.Environ(), "TMPDIR="+dir)
	return run
}

func tail(out []byte) []byte { return out[max(0, len(out)-4000):] }
