package compat

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/port"
)

// cluster is one NameNode and one DataNode of the binary, as daemons or as a server, and the command
// line that talks to them. Daemons are secured when their directory has a secret.
type cluster struct {
	t         *testing.T
	dir       string
	nameNode  string   // base URL
	env       []string // of the command line
	enter     []string // the command that runs another in the cluster's namespaces, if it has any
	daemons   []daemon // all that were launched
	processes []*exec.Cmd
}

type daemon struct{ env, args []string }

// start starts a cluster in dir, on new ports, and waits until its DataNode is up.
func start(t *testing.T, dir string, nameNodeFlags ...string) *cluster {
	t.Helper()
	c := startNameNode(t, dir, nameNodeFlags...)
	addr := port.Addr(t)
	dataNode := []string{"datanode", "-id", "dn1", "-addr", addr, "-self", "http://" + addr, "-namenode", c.nameNode, "-data-dir", "data", "-heartbeat", "200ms", "-reserve", "1MiB"}
	if isSecured(dir) {
		dataNode = append(dataNode, "-secret-file", "join")
	}
	c.launch(nil, dataNode)
	c.waitFor(addr, "nodes")
	return c
}

func isSecured(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "secret"))
	return err == nil
}

// startNameNode starts only the NameNode of the cluster in dir.
func startNameNode(t *testing.T, dir string, flags ...string) *cluster {
	t.Helper()
	addr := port.Addr(t)
	c := &cluster{t: t, dir: dir, nameNode: "http://" + addr}
	c.env = []string{"HOME=" + t.TempDir(), "DFS_NAMENODES=" + c.nameNode}
	nameNode := append([]string{"namenode", "-addr", addr, "-advertise", c.nameNode, "-raft-addr", port.Addr(t), "-meta-dir", "meta", "-heartbeat", "200ms", "-suspect-after", "20s", "-down-after", "1m"}, flags...)
	if isSecured(dir) {
		nameNode = append(nameNode, "-secret-file", "secret")
		c.env = append(c.env, "DFS_SECRET_FILE=secret")
	}
	c.launch(nil, nameNode)
	return c
}

// launch starts a daemon with these variables.
func (c *cluster) launch(env, args []string) {
	t := c.t
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.kill()
		if text, err := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("dfs %s logged (%v):\n%s", args, err, text)
		}
		log.Close()
	})
	cmd := c.program(context.Background(), *binary, args...) // kill ends it
	cmd.Env, cmd.Stdout, cmd.Stderr = append(c.env[:1:1], env...), log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	c.daemons, c.processes = append(c.daemons, daemon{env, args}), append(c.processes, cmd)
}

// restart kills the daemons of a sample, and starts them again. They keep their addresses, since a
// DataNode at a new one is accepted only when the leader has given up on the old one.
func (c *cluster) restart() {
	c.t.Helper()
	c.kill()
	daemons := c.daemons
	c.daemons = nil
	for _, d := range daemons {
		c.launch(d.env, d.args)
	}
	c.waitFor(files["small"], "cat", halves[0]+"/small")
}

// kill leaves the directories as a crash does, with a journal and an open segment.
func (c *cluster) kill() {
	for _, cmd := range c.processes {
		if err := cmd.Process.Kill(); err != nil {
			c.t.Error(err)
		}
		if _ = cmd.Wait(); cmd.ProcessState.Exited() {
			c.t.Errorf("%s has exited by itself: %s", cmd, cmd.ProcessState)
		}
	}
	c.processes = nil
}

// program returns a command that runs in the cluster's directory and namespaces.
func (c *cluster) program(ctx context.Context, name string, args ...string) *exec.Cmd {
	line := slices.Concat(c.enter, []string{name}, args)
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Dir = c.dir
	return cmd
}

func (c *cluster) command(args ...string) *exec.Cmd {
	cmd := c.program(c.t.Context(), *binary, args...)
	cmd.Env = c.env
	return cmd
}

// dfs runs a subcommand, which must succeed.
func (c *cluster) dfs(args ...string) string {
	c.t.Helper()
	return output(c.t, c.command(args...))
}

// pipe is dfs with a standard input.
func (c *cluster) pipe(input string, args ...string) {
	c.t.Helper()
	cmd := c.command(args...)
	cmd.Stdin = strings.NewReader(input)
	output(c.t, cmd)
}

// waitFor repeats a subcommand until it succeeds and prints want.
func (c *cluster) waitFor(want string, args ...string) {
	c.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		out, err := c.command(append([]string{"--timeout", "5s"}, args...)...).CombinedOutput()
		if err == nil && strings.Contains(string(out), want) {
			return
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("dfs %s does not print %q: %v: %s", args, want, err, out)
		}
	}
}
