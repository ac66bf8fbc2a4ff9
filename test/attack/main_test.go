//go:build linux

package attack

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// -faults says how long each attack lasts. Twice that should be longer than a DataNode may be silent.
var (
	fuzzTime  = flag.Duration("fuzz-time", 20*time.Second, "how long each kind of made-up input is sent")
	crowdFlag = flag.String("crowd", "", "be the crowd of another process; see overload")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *crowdFlag == "" {
		os.Exit(faults.Main(m))
	}
	if err := beCrowd(*crowdFlag); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// dice returns a source of choices whose seed is printed, with the load of the
// machine: both say why another run went another way.
func dice(t *testing.T) *rand.Rand {
	t.Helper()
	t.Logf("load of the machine: %s", load(t))
	return faults.Random(t)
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
