//go:build linux

package protocols

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/port"
)

func TestMain(m *testing.M) {
	_ = os.Unsetenv("AWS_CA_BUNDLE") // rclone and the SDK for Go refuse to start with some
	os.Exit(faults.Main(m))
}

func check(t testing.TB, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

const mib = 1 << 20

func noise(size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // never fails
	return data
}

// need skips a test whose tools are missing, unless this is CI, which installs them.
func need(t testing.TB, tools ...string) {
	t.Helper()
	faults.Duration(t) // outside a suite the test is skipped, so it needs nothing
	for _, tool := range tools {
		_, err := exec.LookPath(tool)
		if tool == "/dev/fuse" {
			if err = syscall.Access(tool, 6); err != nil || os.Geteuid() != 0 {
				t.Skip("this needs root and /dev/fuse")
			}
		}
		if err != nil && os.Getenv("CI") == "" {
			t.Skipf("%s is not installed", tool)
		}
		check(t, err)
	}
}

// site is a secured cluster of processes, and the key of alice, who may write everywhere.
type site struct {
	*faults.Bed
	t   testing.TB
	key string

	binary string   // of the gateways and mounts; "" for that of the bed
	env    []string // added to theirs
}

func newSite(t testing.TB, options faults.Options) *site {
	faults.Duration(t)
	s := &site{Bed: faults.New(t, options), t: t}
	s.key = s.Key("alice", "write:/", "metrics")
	check(t, os.WriteFile(s.Path("alice.key"), []byte(s.key+"\n"), 0o600))
	if options.Binary == "" { // an earlier release has no policies
		s.setPolicy()
	}
	return s
}

func (s *site) setPolicy() {
	if *policyFlag != "" {
		s.operate(s.t, append([]string{"policy", "set", "/"}, strings.Split(*policyFlag, ",")...)...)
	}
}

// process is a gateway or a mount. Its log lies in the directory of the bed.
type process struct {
	site  *site
	name  string
	args  []string
	ready func() bool
	cmd   *exec.Cmd
}

func (p *process) start() {
	t := p.site.t
	log, err := os.OpenFile(p.site.Path(p.name+".log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	check(t, err)
	defer log.Close()
	p.cmd = p.site.Command(p.args...)
	p.cmd.Path, p.cmd.Env = cmp.Or(p.site.binary, p.cmd.Path), append(p.cmd.Env, p.site.env...)
	p.cmd.Stdout, p.cmd.Stderr = log, log
	check(t, p.cmd.Start())
	p.site.WaitUntil(p.name+" is ready", p.ready)
}

func (p *process) kill() {
	_ = p.cmd.Process.Kill() // the end of the test may have come first
	_ = p.cmd.Wait()
}

// peakMiB returns the most memory that the process has had.
func (p *process) peakMiB() float64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	check(p.site.t, err)
	kib, err := strconv.ParseFloat(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]), 64)
	check(p.site.t, err)
	return kib / 1024
}

type gateway struct {
	*process
	s3, webdav, sftp string // ports
}

// freePort returns one that stays reserved for the test, also while its process is dead.
func freePort(t testing.TB) string { return strings.TrimPrefix(port.Addr(t), "127.0.0.1:") }

func listens(port string) bool {
	conn, err := net.Dial("tcp", "127.0.0.1:"+port)
	return err == nil && conn.Close() == nil
}

func (s *site) gateway(name string, flags ...string) *gateway {
	g := &gateway{s3: freePort(s.t), webdav: freePort(s.t), sftp: freePort(s.t)}
	args := []string{"gateway", "--s3", "127.0.0.1:" + g.s3, "--webdav", "127.0.0.1:" + g.webdav, "--sftp", "127.0.0.1:" + g.sftp, "--sftp-host-key", s.Path("host-key")}
	g.process = &process{site: s, name: name, args: append(args, flags...), ready: func() bool { return listens(g.sftp) }}
	g.start()
	s.t.Cleanup(g.kill)
	return g
}

// caller is alice at the S3 of a gateway.
func (g *gateway) caller() *gateways.S3 {
	c := gateways.NewS3("http://127.0.0.1:"+g.s3, "alice", g.site.key)
	g.site.t.Cleanup(c.Close)
	return c
}

// environment is that of alice's shell, in a home of her own.
func (g *gateway) environment(home string) []string { return g.site.environment(home) }

func (s *site) environment(home string) []string {
	dfs := s.Command()
	bin := s.t.TempDir()
	check(s.t, os.Symlink(dfs.Path, filepath.Join(bin, "dfs")))
	return append(slices.DeleteFunc(dfs.Env, func(v string) bool { return strings.HasPrefix(v, "DFS_SECRET_FILE=") }),
		"HOME="+home, "PATH="+bin+":/usr/bin:/usr/sbin:"+os.Getenv("PATH"), "DFS_KEY_FILE="+s.Path("alice.key"),
		"AWS_ACCESS_KEY_ID=alice", "AWS_SECRET_ACCESS_KEY="+s.key, "AWS_EC2_METADATA_DISABLED=true")
}

type mount struct {
	*process
	dir string
}

func (s *site) mount(flags ...string) *mount {
	need(s.t, "/dev/fuse")
	m := &mount{dir: s.t.TempDir()}
	m.process = &process{site: s, name: "mount", args: append([]string{"mount", "--foreground", m.dir}, flags...), ready: func() bool {
		var fs syscall.Statfs_t
		return syscall.Statfs(m.dir, &fs) == nil && fs.Type == unix.FUSE_SUPER_MAGIC
	}}
	m.start()
	s.t.Cleanup(m.kill)
	return m
}

// shows compares what a new open of a file gets.
func (m *mount) shows(name, want string) {
	m.site.t.Helper()
	if got, err := os.ReadFile(m.dir + name); err != nil || string(got) != want {
		m.site.t.Errorf("%s holds %q, want %q: %v", name, got, want, err)
	}
}

func (m *mount) eventuallyShows(name, want string) {
	m.site.t.Helper()
	m.site.WaitUntil(fmt.Sprintf("%s holds %q", name, want), func() bool {
		got, err := os.ReadFile(m.dir + name)
		return err == nil && string(got) == want
	})
}

func (m *mount) kill() {
	m.process.kill()
	check(m.site.t, syscall.Unmount(m.dir, syscall.MNT_DETACH))
}
