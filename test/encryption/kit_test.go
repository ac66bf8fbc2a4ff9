//go:build linux

package encryption

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestMain(m *testing.M) { os.Exit(faults.Main(m)) }

const attribute = "user.dfs.key"

var (
	disk  = faults.Disk{Kind: faults.Ext4, Size: 320 << 20} // a new server needs 256 MiB
	quick = []string{
		"DFS_NAMENODE_HEARTBEAT=500ms", "DFS_NAMENODE_RECLAIM_GRACE=1s", "DFS_NAMENODE_TRIM_DELAY=2s",
		"DFS_DATANODE_RESERVE=1MiB", "DFS_DATANODE_TRASH_KEEP=0",
	}
)

// server has its --dir and each data directory on a disk of its own.
func server(dataDisks int, env ...string) faults.Server {
	return faults.Server{SystemDisk: disk, DataDisks: slices.Repeat([]faults.Disk{disk}, dataDisks), Env: slices.Concat(quick, env)}
}

// site is a bed, and what the tests do to it.
type site struct {
	*faults.Bed
	t *testing.T
}

func newSite(t *testing.T, options faults.Options, tools ...string) *site {
	faults.Duration(t)
	t.Parallel()
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil {
			t.Fatalf("%s is not installed", tool)
		}
	}
	probe, err := os.ReadFile("/sys/fs/ext4/features/encryption")
	if err != nil || !strings.Contains(string(probe), "supported") {
		t.Skip("the ext4 of this kernel cannot encrypt")
	}
	return &site{faults.New(t, options), t}
}

// found starts a cluster of one server with a master key that later starts must name.
func (s *site) found(machine faults.Server) (id string) {
	id = s.NewServer(machine)
	s.StartServer(id, "--init", "--quiet", "--master-key", s.MasterKey())
	s.ServerFile(id, "env")
	s.UseSecretOf(id)
	s.WaitReady()
	if said := s.dfs("admin", "encryption", "status"); !strings.Contains(said, "Encryption at rest is required.") {
		s.t.Fatalf("after --init with a master key:\n%s", said)
	}
	return id
}

func (s *site) start(id string, args ...string) {
	s.StartServer(id, append(args, "--master-key", s.MasterKey())...)
	s.WaitReady()
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) run(cmd *exec.Cmd) string {
	s.t.Helper()
	output, err := cmd.CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", cmd, err, output)
	}
	return string(output)
}

func (s *site) dfs(args ...string) string {
	s.t.Helper()
	return s.run(s.Command(args...))
}

func (s *site) shell(format string, args ...any) string {
	s.t.Helper()
	return s.run(exec.Command("sh", "-ec", fmt.Sprintf(format, args...)))
}

// local is a command that knows nothing of the bed's cluster, and is killed if it does not end.
func (s *site) local(args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(s.t.Context(), virtual.Timeout)
	s.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, s.Command().Path, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// refuses runs a command that must end by itself with an error that says something.
func (s *site) refuses(says string, cmd *exec.Cmd) string {
	s.t.Helper()
	output, err := cmd.CombinedOutput()
	if err == nil || !cmd.ProcessState.Exited() || !strings.Contains(string(output), says) {
		s.t.Fatalf("%s: %v; want a refusal with %q, and got:\n%s", cmd, err, says, output)
	}
	return string(output)
}

// newKey returns the file and the fingerprint of a new master key.
func (s *site) newKey(name string) (file, fingerprint string) {
	output, err := s.Command("encryption", "keygen", s.Path(name)).Output()
	s.must(err)
	words := strings.Fields(string(output))
	return s.Path(name), words[len(words)-1]
}

// awaitFile waits until a file matches the pattern.
func (s *site) awaitFile(pattern string) {
	s.t.Helper()
	s.WaitUntil("there is a file "+pattern, func() bool {
		names, err := filepath.Glob(pattern)
		return err == nil && len(names) > 0
	})
}

// awaitDirectories waits until the leader lists all directories, and each is as wanted.
func (s *site) awaitDirectories(what string, wanted func(health.Directory) bool) (status health.Status) {
	s.t.Helper()
	operator := admin.New(s.Client())
	s.WaitUntil(what, func() bool {
		var err error
		status, err = operator.Status(s.t.Context())
		return err == nil && status.Leader != "" && !slices.ContainsFunc(status.Directories(), func(d health.Directory) bool { return !wanted(d) })
	})
	return status
}

func isFscrypt(d health.Directory) bool { return d.Encryption.Method == health.Fscrypt }

var precious = strings.Repeat("precious ", 20_000)

func (s *site) store() {
	s.t.Helper()
	_, err := s.Client().Upload(s.t.Context(), "/precious", strings.NewReader(precious), client.UploadOptions{Size: int64(len(precious))})
	s.must(err)
}

func (s *site) expectStored() {
	s.t.Helper()
	if got := s.dfs("cat", "/precious"); got != precious {
		s.t.Fatalf("the file has %d bytes: %.200q", len(got), got)
	}
}

// listing describes all that is on the disks of some directories, locked or not.
func (s *site) listing(dirs ...string) string {
	s.t.Helper()
	var text strings.Builder
	for _, dir := range dirs {
		s.must(filepath.WalkDir(filepath.Dir(dir), func(path string, _ fs.DirEntry, err error) error {
			var stat unix.Stat_t
			if err == nil {
				err = unix.Lstat(path, &stat)
			}
			fmt.Fprintln(&text, path, stat.Size, stat.Mtim, stat.Ctim)
			return err
		}))
	}
	return text.String()
}
