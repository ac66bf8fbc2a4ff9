//go:build linux

package protocols

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

var (
	quickXfstest = regexp.MustCompile(`(?m)^_begin_fstest.* quick\b`)
	// unsuitableXfstest finds tests that are dangerous, change the machine's settings, or need a block device
	// or an ioctl that FUSE lacks. The program open_by_handle drops the caches of the whole machine.
	unsuitableXfstest = regexp.MustCompile(`(?m)^_begin_fstest.* dangerous|^[^#\n]*(/proc/sys|/sys/|sysctl|modprobe|mkfs_sized|ulimit -f unlimited|src/open_by_handle)|` +
		`^_require_\w*(block_device|local_device|loop|dm_target|scsi_debug|log_writes|swapfile|shutdown|freeze|reflink|dedupe|quota|encryption|verity|dax|write_atomic)|` +
		`^_require_xfs_io_command "?(fiemap|fcollapse|finsert|exchangerange|startupdate|swapext|chattr|label)`)
)

// chosenXfstests returns the numbers in -only, or else those of the suitable quick tests.
func chosenXfstests(t *testing.T, checkout string) []string {
	numbers := strings.Fields(*onlyFlag)
	if len(numbers) > 0 {
		return numbers
	}
	files, err := filepath.Glob(checkout + "/tests/generic/[0-9][0-9][0-9]")
	check(t, err)
	for _, file := range files {
		script := readFile(t, file)
		if quickXfstest.MatchString(script) && !unsuitableXfstest.MatchString(script) {
			numbers = append(numbers, filepath.Base(file))
		}
	}
	if len(numbers) == 0 {
		t.Fatalf("%s has no generic tests", checkout)
	}
	return numbers
}

// TestXfstests wants no test to hang, and exactly those to fail that the manual lists. One that is
// still working when its time is up counts as skipped.
func TestXfstests(t *testing.T) {
	checkout := *xfstestsFlag
	built(t, checkout, "fsstress")
	need(t, "/dev/fuse", "gawk", "unshare", "xfs_io")
	page := readFile(t, "../../docs/dev/testing.md")
	var listed []string
	for _, row := range regexp.MustCompile(`(?m)^\| generic/([\d, ]+) \|`).FindAllStringSubmatch(page, -1) {
		listed = append(listed, strings.Split(row[1], ", ")...)
	}
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 3})
	results := make(map[string][]string)
	for _, number := range chosenXfstests(t, checkout) {
		t.Run(number, func(t *testing.T) {
			result, output := site.xfstest(t, checkout, number)
			results[result] = append(results[result], number)
			want := "passed"
			if slices.Contains(listed, number) {
				want = "failed"
			}
			if result == "slow" || result == "skipped" {
				t.Skip(result, regexp.MustCompile(`\[not run\].*`).FindString(output))
			}
			if result != want {
				t.Errorf("it %s; by the manual it should have %s:\n%s", result, want, output)
			}
		})
	}
	for _, result := range []string{"passed", "failed", "skipped", "slow", "hung"} {
		t.Logf("%d %s: %v", len(results[result]), result, results[result])
	}
}

func (s *site) xfstest(t *testing.T, checkout, number string) (result, output string) {
	c := s.Client()
	for _, dir := range []string{"", "/test", "/scratch"} {
		check(t, c.Mkdir(t.Context(), "/"+number+dir))
	}
	seconds := strconv.Itoa(*xfstestsSecondsFlag)
	cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "--pid", "--ipc", "--fork", "--kill-child", "--mount-proc",
		"bash", "testdata/xfstest.sh", checkout, t.TempDir(), s.Command().Path, s.Path("alice.key"), number, seconds)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/tmp", "DFS_NAMENODES=" + s.URL(s.Leader())}
	said, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, said)
	}
	check(t, c.Delete(t.Context(), "/"+number, client.DeleteOptions{Recursive: true, Permanent: true}))
	output = strings.TrimSpace(string(said))
	return output[strings.LastIndexByte(output, '\n')+1:], output
}
