//go:build linux

package faces

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/testbed/faults"
)

const pages = "../../docs/connect"

var shellBlock = regexp.MustCompile("(?ms)^```sh\n(.*?)^```$")

// tools are what each page needs.
var tools = map[string][]string{
	"aws": {"aws", "curl"}, "boto3": {"aws"}, "sts": {"aws"}, "rclone": {"rclone"}, "restic": {"restic"}, "s3cmd": {"s3cmd"}, "curl": {"curl"}, "webdav": {"curl"},
	"davfs2": {"/dev/fuse", "mount.davfs"}, "sshfs": {"/dev/fuse", "sshfs", "sftp"}, "mount": {"/dev/fuse", "fio"},
	"s3fs": {"/dev/fuse", "s3fs"}, // in juicedata/juicefs#3373, mkdir through it gave EIO
}

// TestPages runs the blocks marked sh of each page as one script, with the ports of its gateway.
func TestPages(t *testing.T) {
	g := newSite(t, faults.Options{NameNodes: 1, DataNodes: 3}).gateway("gateway")
	names, err := filepath.Glob(pages + "/*.md")
	check(t, err)
	for _, name := range names {
		text, err := os.ReadFile(name)
		check(t, err)
		var script string
		for _, block := range shellBlock.FindAllSubmatch(text, -1) {
			script += string(block[1])
		}
		page := strings.TrimSuffix(filepath.Base(name), ".md")
		if script == "" {
			if tools[page] != nil {
				t.Errorf("%s has no commands", name)
			}
			continue
		}
		home := t.TempDir()
		environment := g.environment(home)
		t.Run(page, func(t *testing.T) {
			need(t, tools[page]...)
			t.Parallel()
			defer unmountBelow(t, home)
			run(t, home, environment, "timeout", "150", "bash", "-euxo", "pipefail", "-c", strings.NewReplacer("9100", g.s3, "9101", g.webdav, "9102", g.sftp).Replace(script))
		})
	}
}

// run returns what a program prints. That goes to a file, which a daemon may keep open.
func run(t *testing.T, dir string, environment []string, program string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 12*time.Minute)
	defer cancel()
	output, err := os.Create(filepath.Join(t.TempDir(), "output"))
	check(t, err)
	defer output.Close()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, environment, output, output
	failure := cmd.Run()
	printed, err := os.ReadFile(output.Name())
	if check(t, err); failure != nil {
		t.Fatalf("%s: %v\n%s", program, failure, printed[max(0, len(printed)-4000):])
	}
	return string(printed)
}

// unmountBelow takes away what a script that failed has left.
func unmountBelow(t *testing.T, dir string) {
	mounts, err := os.ReadFile("/proc/mounts")
	check(t, err)
	for _, left := range regexp.MustCompile(regexp.QuoteMeta(dir)+`\S*`).FindAll(mounts, -1) {
		t.Errorf("%s is still mounted; unmounting it: %v", left, syscall.Unmount(string(left), syscall.MNT_DETACH))
	}
}
