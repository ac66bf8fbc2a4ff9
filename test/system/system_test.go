//go:build linux

package system

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/scenario"
)

var (
	seedsFlag = flag.String("seeds", "0", "seeds with spaces between; 0 takes a new one")
	onlyFlag  = flag.String("only", "", "a regular expression that selects procedures and faults by name")

	pairsFlag     = flag.Bool("pairs", false, "give the clusters shards-per-server 2, and run TestPairsDrill")
	encryptedFlag = flag.Bool("encrypted", false, "encrypt all directories of the servers")
)

// Periods are short, but in the order of the defaults.
const (
	downAfter    = 3 * time.Second
	recodeAfter  = 10 * time.Second
	day          = 20 * time.Second // a quarter of it passes between lifecycle passes, and before idle compaction
	mountTimeout = 3 * time.Second
	reserve      = 256 << 20 // of each disk: a new server wants that much free
)

var serverSettings = []string{
	"DFS_NAMENODE_HEARTBEAT=500ms",
	"DFS_NAMENODE_TRIM_DELAY=2s",
	"DFS_NAMENODE_SUSPECT_AFTER=2s",
	"DFS_NAMENODE_DOWN_AFTER=" + downAfter.String(),
	"DFS_NAMENODE_RECLAIM_GRACE=3s",
	"DFS_DATANODE_TRASH_KEEP=4s",
	"DFS_NAMENODE_RECODE_AFTER=" + recodeAfter.String(),
	"DFS_NAMENODE_UPLOAD_EXPIRY=15s",
	"DFS_NAMENODE_TRASH_EXPIRY=" + day.String(),
	"DFS_NAMENODE_SNAPSHOT_INTERVAL=3s",
	"DFS_NAMENODE_SNAPSHOT_THRESHOLD=100",
	"DFS_NAMENODE_TRAILING_LOGS=100",
	"DFS_GATEWAY_TIMEOUT=3s",
	"DFS_DATANODE_RESERVE=" + strconv.Itoa(reserve),
}

var timing = scenario.Timing{
	DownAfter: downAfter, TrashExpiry: day, Day: day, MountTimeout: mountTimeout,
	Timeout:   150 * time.Second,
	Operation: 200 * time.Millisecond,
	Absences:  []time.Duration{0, 2 * downAfter, 2 * downAfter, 2*downAfter + recodeAfter},
}

func TestMain(m *testing.M) {
	if err := errors.Join(os.Setenv("AWS_EC2_METADATA_DISABLED", "true"), os.Unsetenv("AWS_CA_BUNDLE")); err != nil {
		log.Fatal(err)
	}
	os.Exit(faults.Main(m))
}

func TestPairsDrill(t *testing.T) {
	if !*pairsFlag {
		t.Skip("the suite pairs runs it")
	}
	scenario.RunPairsDrill(t, rand.Uint64N(1_000_000), scenario.Driver{
		Timing: timing, NewBed: func(site scenario.Site) scenario.Bed { return newBed(t, site) },
	})
}

func TestSystem(t *testing.T) {
	length := faults.Duration(t)
	for text := range strings.FieldsSeq(*seedsFlag) {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("-seeds: %v", err)
		}
		seed = cmp.Or(seed, rand.Uint64N(1_000_000))
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			end := time.Now().Add(length)
			driver := scenario.Driver{
				Timing: timing, Sizes: []int{3, 4, 5}, Encrypted: *encryptedFlag, Pairs: *pairsFlag,
				NewBed: func(site scenario.Site) scenario.Bed { return newBed(t, site) },
				More:   func(int) bool { return time.Now().Before(end) },
			}
			driver.Only = scenario.Selection(t, *onlyFlag)
			scenario.Run(t, seed, driver)
		})
	}
}
