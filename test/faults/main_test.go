//go:build linux

package faults

import (
	"cmp"
	"flag"
	"os"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// The sizes of scenarios, beside -rounds.
var (
	slowRoundsFlag = flag.Int("slow-rounds", 0, "rounds of the scenarios in which one takes a minute; 0 means -rounds")
	killsFlag      = flag.Int("kills", 3, "how many leaders TestLeaderKills kills")
	namesFlag      = flag.Int("names", 5000, "entries of the namespace in TestSnapshotsUnderLoad")
	chunksFlag     = flag.Int("chunks", 60, "how many chunks a test of healing begins with")
	tornFlag       = flag.Int("torn", 9, "rounds of TestTornUploads")
	failoversFlag  = flag.Int("failovers", 1, "rounds of TestFailoverDuringUpload")
	flapsFlag      = flag.Int("flaps", 3, "rounds of TestFlappingDataNode")
	floodsFlag     = flag.Int("floods", 0, "rounds of TestLeaderStaysThroughFloods; 0 skips it")
	cpuFlag        = flag.Int("cpu-percent", 10, "each server's share of a processor during floods")
)

func TestMain(m *testing.M) { os.Exit(faults.Main(m)) }

// slowRounds is the rounds of a scenario in which one takes about a minute, not seconds.
func slowRounds(fallback int) int { return cmp.Or(*slowRoundsFlag, faults.Rounds(fallback)) }
