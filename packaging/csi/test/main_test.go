//go:build linux

package test

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/moby/sys/mountinfo"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

var (
	driverFlag = flag.String("driver", "", "absolute path of the dfs-csi to test")
	isolated   = flag.Bool("isolated", false, "this process has namespaces of its own")
)

// TestMain runs the tests again in network and mount namespaces of their own, so that nothing outlasts them.
func TestMain(m *testing.M) {
	flag.Parse()
	var err error
	switch {
	case *driverFlag == "" || os.Getuid() != 0:
		os.Exit(m.Run()) // they are skipped
	case !*isolated:
		again := exec.Command(os.Args[0], append(os.Args[1:], "-isolated")...)
		again.Stdout, again.Stderr = os.Stdout, os.Stderr
		again.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
		err = again.Run()
	default:
		if err = isolate(); err == nil {
			os.Exit(faults.Main(m))
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// isolate drops the copies of other suites' mounts, which would keep those from ending.
func isolate() error {
	all, err := mountinfo.GetMounts(nil)
	if err != nil {
		return err
	}
	needed := []string{os.TempDir() + "/", os.Args[0], *driverFlag, faults.Binary()}
	for _, m := range slices.Backward(all) {
		below := func(dir string) bool { return strings.HasPrefix(m.Mountpoint, dir+"/") }
		holds := func(path string) bool { return strings.HasPrefix(path, m.Mountpoint+"/") }
		temporary := slices.ContainsFunc([]string{os.TempDir(), "/tmp", "/var/tmp", "/run", "/dev/shm"}, below)
		if (temporary || m.FSType == "fuse.dfs") && !slices.ContainsFunc(needed, holds) {
			_ = syscall.Unmount(m.Mountpoint, syscall.MNT_DETACH) // its owner may have removed it meanwhile
		}
	}
	if said, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
		return fmt.Errorf("ip: %w: %s", err, said)
	}
	return nil
}

// TestDriver runs its scenarios side by side on one cluster, whose servers the last two kill. They are no
// parallel tests, because the sanity suite's framework refuses the flag that would allow so many.
func TestDriver(t *testing.T) {
	c := newCluster(t, 3)
	var most, last sync.WaitGroup
	start := func(group *sync.WaitGroup, name string, scenario func(*site)) {
		group.Go(func() { t.Run(name, func(t *testing.T) { scenario(c.newSite(t, name)) }) })
	}
	for name, scenario := range map[string]func(*site){
		"sanity":       sanitySuite,
		"refusals":     rejections,
		"foreign":      foreignDirectories,
		"paging":       paging,
		"crashes":      controllerCrashes,
		"long-copy":    longCopy,
		"lifecycle":    lifecycle,
		"publishing":   publishing,
		"static":       staticVolume,
		"deleted":      deletedWhileStaged,
		"lost-writes":  lostWrites,
		"node-killed":  nodePluginKilled,
		"mount-killed": mounterKilled,
		"restarts":     mounterRestarts,
		"outlasts":     mounterOutlastsPods,
		"idle":         idleLease,
		"fs-group":     fsGroup,
		"takeover":     takeover,
		"fenced":       fencedMountStaysFenced,
		"command-line": commandLine,
	} {
		start(&most, name, scenario)
	}
	start(&last, "postgresql", func(s *site) { postgreSQL(s, most.Wait) })
	most.Wait()
	last.Wait()
	t.Run("no-quorum", func(t *testing.T) { noQuorum(c.newSite(t, "no-quorum")) })
	t.Run("restored", func(t *testing.T) { restoredNamespace(newCluster(t, 1).newSite(t, "restored")) })
}
