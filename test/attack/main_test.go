//go:build linux

package attack

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/testbed/faults"
)

// Environment variables.
const (
	askVariable  = "DFS_ATTACK"      // asks for these tests
	timeVariable = "DFS_ATTACK_TIME" // how long each attack lasts
	fuzzVariable = "DFS_FUZZ_TIME"   // how long each kind of made-up input is sent
	seedVariable = "DFS_ATTACK_SEED" // repeats the choices of a run, though not its exact timing

	crowdVariable = "DFS_ATTACK_CROWD" // makes this process the crowd of another; see overload
)

const (
	attackTime = 4 * time.Second // twice that is longer than a DataNode may be silent before it is suspect
	fuzzTime   = 20 * time.Second
)

func TestMain(m *testing.M) {
	order := os.Getenv(crowdVariable)
	if order == "" {
		os.Exit(faults.Main(m))
	}
	if err := beCrowd(order); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// lasting returns how long something is to last, and skips the test when nobody
// has asked for attacks.
func lasting(t *testing.T, variable string, fallback time.Duration) time.Duration {
	t.Helper()
	if os.Getenv(askVariable) == "" {
		t.Skip("attacks on real processes run with 'make attack'")
	}
	text := os.Getenv(variable)
	if text == "" {
		return fallback
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		t.Fatalf("%s is %q and should be a time like 8s", variable, text)
	}
	return d
}

// dice returns a source of choices whose seed is printed, with the load of the
// machine: both say why another run went another way.
func dice(t *testing.T) *rand.Rand {
	t.Helper()
	seed := rand.Uint64()
	if text := os.Getenv(seedVariable); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("%s: %v", seedVariable, err)
		}
	}
	t.Logf("seed: %s=%d; load of the machine: %s", seedVariable, seed, load(t))
	return rand.New(rand.NewPCG(seed, 1))
}

// load returns what the kernel says of how many processes want to run, over 1, 5
// and 15 minutes.
func load(t *testing.T) string {
	t.Helper()
	data, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(strings.Fields(string(data))[:3], " ")
}
