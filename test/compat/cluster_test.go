package compat

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/port"
)

// cluster is one NameNode and one DataNode of the binary, as daemons or as a server. It is secured
// when its directory has a secret.
type cluster struct {
	t         *testing.T
	dir       string
	nameNode  string   // base URL
	env       []string // of the command line
	processes []*exec.Cmd
}

// start starts a cluster in dir, on new ports, and waits until its DataNode is up.
func start(t *testing.T, dir string, nameNodeFlags ...string) *cluster {
	t.Helper()
	addr, dataAddr := port.Addr(t), port.Addr(t)
	c := &cluster{t: t, dir: dir, nameNode: "http://" + addr}
	c.env = []string{"HOME=" + t.TempDir(), "DFS_NAMENODES=" + c.nameNode}
	nameNode := append([]string{"namenode", "-addr", addr, "-advertise", c.nameNode, "-raft-addr", port.Addr(t), "-meta-dir", "meta", "-heartbeat", "200ms", "-suspect-after", "20s", "-down-after", "1m"}, nameNodeFlags...)
	dataNode := []string{"datanode", "-id", "dn1", "-addr", dataAddr, "-self", "http://" + dataAddr, "-namenode", c.nameNode, "-data-dir", "data", "-heartbeat", "200ms", "-reserve", "1MiB"}
	if _, err := os.Stat(filepath.Join(dir, "secret")); err == nil {
		nameNode, dataNode = append(nameNode, "-secret-file", "secret"), append(dataNode, "-secret-file", "join")
		c.env = append(c.env, "DFS_SECRET_FILE=secret")
	}
	c.launch(nil, nameNode, dataNode)
	c.waitFor(dataAddr, "nodes")
	return c
}

// launch starts a process for each list of arguments, with these variables.
func (c *cluster) launch(env []string, commands ...[]string) {
	t := c.t
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.kill()
		if text, err := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("the daemons logged (%v):\n%s", err, text)
		}
		log.Close()
	})
	for _, args := range commands {
		cmd := exec.Command(*binary, args...)
		cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = c.dir, append(c.env[:1:1], env...), log, log
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		c.processes = append(c.processes, cmd)
	}
}

// kill leaves the directories as a crash does, with a journal and an open segment.
func (c *cluster) kill() {
	for _, cmd := range c.processes {
		if err := cmd.Process.Kill(); err != nil {
			c.t.Error(err)
		}
		if _ = cmd.Wait(); cmd.ProcessState.Exited() {
			c.t.Errorf("dfs %s has exited by itself: %s", cmd.Args[1], cmd.ProcessState)
		}
	}
	c.processes = nil
}

func (c *cluster) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(c.t.Context(), *binary, args...)
	cmd.Dir, cmd.Env = c.dir, c.env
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
