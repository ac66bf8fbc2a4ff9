package cli_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
)

// machine is a 'dfs server' with a loopback address of its own.
type machine struct {
	t         *testing.T
	host, dir string
	log       string // the file with all that it has printed
	process   *exec.Cmd
	exited    chan struct{}
}

const machinePortBase = "6510"

func newMachine(t *testing.T) *machine {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has many loopback addresses")
	}
	top := t.TempDir()
	m := &machine{t: t, dir: filepath.Join(top, "it's", "dfs"), log: filepath.Join(top, "log")}
	m.host = fmt.Sprintf("127.%d.%d.%d", 1+rand.N(250), rand.N(250), 1+rand.N(250))
	t.Cleanup(func() {
		if m.kill(); t.Failed() {
			t.Logf("the log of %s:\n%s", m.host, m.printed())
		}
	})
	return m
}

func (m *machine) id() string { return m.host + "-" + machinePortBase }

// first returns the arguments of a first start.
func (m *machine) first(args ...string) []string {
	return append([]string{"--advertise", m.host, "--port-base", machinePortBase}, args...)
}

func (m *machine) start(args ...string) {
	m.t.Helper()
	m.process = process(m.t, "dfs", `exec "$0" "$@" >>"$LOG" 2>&1`, append([]string{"server", "--dir", m.dir}, args...)...)
	m.process.Env = append(m.process.Env, "LOG="+m.log)
	if err := m.process.Start(); err != nil {
		m.t.Fatal(err)
	}
	process, exited := m.process, make(chan struct{})
	m.exited = exited
	go func() { _ = process.Wait(); close(exited) }() // the log tells
}

func (m *machine) kill() {
	if m.process != nil {
		_ = m.process.Process.Kill() // it may have exited
		<-m.exited
	}
}

func (m *machine) printed() string {
	text, _ := os.ReadFile(m.log)
	return string(text)
}

// await waits for a condition while the server runs.
func (m *machine) await(what string, poll time.Duration, condition func() bool) {
	m.t.Helper()
	for !condition() {
		select {
		case <-m.exited:
			m.t.Fatalf("%s has exited before %s", m.host, what)
		case <-time.After(poll):
		}
	}
}

// file waits for a file of the directory, and returns what is in it by then.
func (m *machine) file(name string) string {
	m.t.Helper()
	path := filepath.Join(m.dir, name)
	m.await(name, time.Millisecond, func() bool { _, err := os.Stat(path); return err == nil })
	text, _ := os.ReadFile(path)
	return strings.TrimSpace(string(text))
}

// shell runs a script that has sourced an env file, with the function dfs.
func shell(t *testing.T, env, cache, script string) (string, int) {
	command := process(t, "dfs", `dfs() { "$0" "$@"; }; `+env+"\n"+script)
	command.Env = append(command.Env, "XDG_CACHE_HOME="+cache)
	out, _ := command.CombinedOutput() // the exit code tells
	return string(out), command.ProcessState.ExitCode()
}

// operator is somebody with a copy of a server's env file, as it was at one moment.
type operator struct {
	*machine   // that must keep running
	env, cache string
}

func (m *machine) operator() operator { return operator{m, m.file("env"), m.t.TempDir()} }

func (o operator) expect(code int, says, script string) string {
	o.t.Helper()
	out, got := shell(o.t, o.env, o.cache, script)
	if got != code || !strings.Contains(out, says) {
		o.t.Fatalf("%s: exit %d, %q; want %d, %q", script, got, out, code, says)
	}
	return out
}

func (o operator) awaitStatus(what string, condition func(*health.Status) bool) {
	o.t.Helper()
	o.await(what, 300*time.Millisecond, func() bool {
		var status health.Status
		out, _ := shell(o.t, o.env, o.cache, "dfs status --json 2>/dev/null")
		return json.Unmarshal([]byte(out), &status) == nil && status.Leader != "" && condition(&status)
	})
}

func voters(s *health.Status) (ids []string) {
	for _, n := range s.NameNodes {
		if n.Role != "nonvoter" && n.Reachable {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

func TestServersGrowAndShrink(t *testing.T) {
	first := newMachine(t)
	first.start(first.first("--init")...)
	early := first.operator()
	if info, err := os.Stat(filepath.Join(first.dir, "env")); err != nil || info.Mode() != 0o600 {
		t.Errorf("env: %v, %v", info, err)
	}
	early.expect(0, "small", "head -c 5000000 /dev/zero | dfs put -q - /s3/data/large && echo small | dfs put -q - /small && dfs cat /small")
	early.expect(1, "one machine", "dfs status")
	early.expect(1, "0 of 1 voting NameNodes would remain, and a majority is 1; 3 chunks could not be read", "dfs admin upgrade-check")
	early.expect(0, `"saved_by_dedup": 288894`, "dfs mkdir /d && dfs policy set /d --dedup on && seq 50000 | dfs put -q - /d/a && seq 50000 | dfs put -q - /d/b && dfs --json policy show /d")

	others := []*machine{newMachine(t), newMachine(t), newMachine(t)}
	for _, m := range others { // all at once, for two vacancies
		m.start(m.first("--join", first.file("join-token"))...)
	}
	var spare, voter *machine
	for _, m := range others {
		m.file("env")
	}
	early.awaitStatus("the files have three replicas", func(s *health.Status) bool {
		if len(s.NameNodes) > 3 {
			t.Fatalf("there are %d NameNodes", len(s.NameNodes))
		}
		for _, m := range others {
			if slices.Contains(voters(s), m.id()) {
				voter = m
			} else {
				spare = m
			}
		}
		return s.State == health.Healthy && len(voters(s)) == 3 && len(s.DataNodes) == 4
	})
	early.expect(0, first.id()+" can be stopped now", "dfs admin upgrade-check")
	early.expect(1, "1 of 3 voting", "dfs admin upgrade-check "+first.host+" "+voter.id())
	early.expect(2, "no daemon or host", "dfs admin upgrade-check nobody")

	// The first machine is lost with its directory. The early env file names no other.
	first.kill()
	if err := os.RemoveAll(first.dir); err != nil {
		t.Fatal(err)
	}
	early.machine = voter
	early.expect(0, "small", "dfs cat /small && echo more | dfs put -q - /more")
	early.expect(1, "down or behind: "+first.id(), "dfs admin upgrade-check "+voter.id())
	early.expect(0, "is removed", "dfs admin remove "+first.id())
	early.awaitStatus("the spare is a voter", func(s *health.Status) bool { return len(voters(s)) == 3 && slices.Contains(voters(s), spare.id()) })

	// A server that is removed while it runs stays a DataNode, also after a restart.
	early.expect(0, "is removed", "dfs admin remove "+voter.id())
	voter.await("it drops its NameNode", 50*time.Millisecond, func() bool { return strings.Contains(voter.printed(), "continues without a NameNode") })
	if err := voter.process.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if <-voter.exited; !voter.process.ProcessState.Success() {
		t.Fatalf("it stops with %s", voter.process.ProcessState)
	}
	voter.start()
	early.awaitStatus("its DataNode is back", func(s *health.Status) bool {
		return len(s.NameNodes) == 2 && slices.ContainsFunc(s.DataNodes, func(n health.DataNode) bool { return n.ID == voter.id() && n.Incarnation == 2 })
	})
	if n := strings.Count(voter.printed(), "is ready"); n != 1 || strings.Contains(voter.printed(), "dfs-key-") {
		t.Errorf("a server that joins has said %d times that it is ready, or has printed a key", n)
	}
}

// listing describes all below a directory.
func listing(t *testing.T, dir string) string {
	var all bytes.Buffer
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		content, _ := os.ReadFile(path) // none for a directory
		fmt.Fprintf(&all, "%s %x\n", path, content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all.String()
}

func TestServerRefusals(t *testing.T) {
	first, other, m := newMachine(t), newMachine(t), newMachine(t)
	first.start(first.first("--init")...)
	other.start(other.first("--init", "--quiet")...)
	o, token := first.operator(), first.file("join-token")
	short := strings.TrimSpace(o.expect(0, "dfs-token-1-", "dfs admin token -q --ttl 1s"))
	revoked := strings.TrimSpace(o.expect(0, "dfs-token-1-", "dfs admin token -q"))
	o.expect(0, "is revoked", "dfs admin token revoke "+revoked)
	o.expect(1, "no key can make one", "unset DFS_SECRET_FILE; dfs admin token")
	o.expect(2, "from 1s to 30d", "dfs admin token --ttl 31d")
	first.await("the token expires", 100*time.Millisecond, func() bool { return strings.Count(o.expect(0, "EXPIRES", "dfs admin token ls"), "\n") == 2 })
	foreign, err := credential.ParseToken(token)
	if err != nil {
		t.Fatal(err)
	}
	foreign.CA = credential.NewSecret().Fingerprint()
	taken, err := net.Listen("tcp", net.JoinHostPort(m.host, "6523"))
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	other.file("env")
	if other.kill(); strings.Contains(other.printed(), "dfs-key-") || strings.Contains(other.printed(), "dfs-token-") {
		t.Error("--quiet has printed a credential")
	}
	config := filepath.Join(t.TempDir(), "config.yaml")
	if err := os.WriteFile(config, []byte("datanode:\n  rack: a\n  id: dn7\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, test := range []struct {
		on   *machine
		args []string
		says string
	}{
		{m, nil, "is not the directory of a server"},
		{m, m.first("--join", token[:len(token)-1]), "typing error"},
		{m, m.first("--join", short), "the token expired at"},
		{m, m.first("--join", revoked), "does not know this token"},
		{m, m.first("--join", foreign.Text()), "no secret in common"},
		{m, []string{"--join", token, "--advertise", m.host, "--port-base", "6520"}, ":6523, for S3, is in use"},
		{m, []string{"--init", "--advertise", m.host, "--port-base", "6521"}, ":6523, for the DataNode, is in use"},
		{m, m.first("--join", token, "--id", first.id()), "choose another --id"},
		{m, m.first("--join", token, "--data-dir", config+"/disk"), "not a directory"},
		{m, m.first("--init", "--config", config), "config.yaml:3: -id of the datanode cannot be set"},
		{m, m.first("--init", "--data-dir", filepath.Join(other.dir, "data")), "of another cluster"},
		{m, m.first("--peers", first.host), "needs --secret-file"},
		{m, []string{"--init", "--advertise", "0.0.0.0"}, "nobody can connect"},
		{other, []string{"--join", token}, "belongs to another cluster"},
		{other, []string{"--data-dir", filepath.Join(other.dir, "new")}, "list those too"},
	} {
		top := filepath.Dir(test.on.log)
		before := listing(t, top)
		out, err := process(t, "dfs", `exec "$0" "$@"`, append([]string{"server", "--dir", test.on.dir}, test.args...)...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), test.says) || bytes.Count(out, []byte("\n")) != 1 {
			t.Errorf("%q: %v, %q; want one line with %q", test.args, err, out, test.says)
		}
		if listing(t, top) != before {
			t.Fatalf("%q has left something behind", test.args)
		}
	}
	if out, _ := process(t, "dfs", `exec "$0" "$@"`, "server", "--dir", first.dir).CombinedOutput(); !bytes.Contains(out, []byte("is running in it")) {
		t.Errorf("a second server in the directory: %q", out)
	}
	o.awaitStatus("the cluster is as it was", func(s *health.Status) bool { return len(s.NameNodes) == 1 && len(s.DataNodes) == 1 })
}

// The command is killed when each thing that a first start makes has appeared, and is repeated.
func TestKilledFirstStartIsMended(t *testing.T) {
	first, second := newMachine(t), newMachine(t)
	interrupt := func(m *machine, args []string, moments ...string) {
		for _, moment := range moments {
			m.start(args...)
			m.file(moment)
			m.kill()
		}
		m.start(args...)
		m.file("env")
	}
	interrupt(first, first.first("--init"), ".", "secret", "server.json", "meta/identity.json", "meta/raft", "data/identity.json", "gateway.pem", "join-token")
	interrupt(second, second.first("--join", first.file("join-token")), ".", "secret", "server.json", "data/identity.json", "meta/identity.json", "gateway.pem")
	o := second.operator()
	o.awaitStatus("both work", func(s *health.Status) bool { return len(voters(s)) == 2 && len(s.DataNodes) == 2 })
	o.expect(0, "hello", "echo hello | dfs put -q - /s3/data/f && dfs cat /s3/data/f")
}
