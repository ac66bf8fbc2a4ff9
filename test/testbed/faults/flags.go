//go:build linux

package faults

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// Every test binary that imports this package has these flags.
var (
	durationFlag = flag.Duration("faults", 0, "run the tests with real processes; open-ended faults last this long")
	roundsFlag   = flag.Int("rounds", 0, "rounds of each scenario that repeats a fault; 0 leaves it to the scenario")
	seedFlag     = flag.Uint64("seed", 0, "repeat the choices of a run, though not its timing; 0 takes a new seed")
	binaryFlag   = flag.String("binary", "", "absolute path of the dfs to test; without it, one is built")
)

// Duration returns how long open-ended faults last. It skips the test unless -faults is given.
func Duration(t testing.TB) time.Duration {
	t.Helper()
	if *durationFlag <= 0 {
		t.Skip("tests with real processes run with 'make suite'")
	}
	return *durationFlag
}

// Rounds returns the value of -rounds, or else fallback.
func Rounds(fallback int) int { return cmp.Or(*roundsFlag, fallback) }

// Binary returns the value of -binary.
func Binary() string { return *binaryFlag }

// Random returns a source whose seed is printed.
func Random(t testing.TB) *rand.Rand {
	t.Helper()
	seed := cmp.Or(*seedFlag, rand.Uint64())
	t.Logf("to repeat: -seed=%d", seed)
	return rand.New(rand.NewPCG(seed, 1))
}

// Flags returns the flags that this process was given, without those of package testing. A test
// that starts its own binary again passes them on.
func Flags() []string {
	var given []string
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") {
			given = append(given, "-"+f.Name+"="+f.Value.String())
		}
	})
	return given
}
