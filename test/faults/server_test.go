//go:build linux

package faults

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// newMachines returns a bed of servers that have not been started. Their directories need quoting.
func newMachines(t *testing.T, count int) (b *faults.Bed, ids []string) {
	faults.Duration(t)
	t.Parallel()
	b = faults.New(t, faults.Options{})
	for range count {
		ids = append(ids, b.NewServer(faults.Server{Subdir: "it's/dfs", DefaultID: true}))
	}
	return b, ids
}

// serverShell has sourced a server's env file, as it was at one moment, and knows nothing else.
type serverShell struct {
	t          *testing.T
	b          *faults.Bed
	env, cache string
}

func shellOf(t *testing.T, b *faults.Bed, id string) serverShell {
	return serverShell{t, b, b.ServerFile(id, "env"), t.TempDir()}
}

func (s serverShell) run(script string) (output string, code int) {
	command := exec.CommandContext(s.t.Context(), "sh", "-c", `dfs() { "$0" "$@"; }; `+s.env+"\n"+script, s.b.Command().Path)
	command.Env = append(os.Environ(), "XDG_CACHE_HOME="+s.cache, "XDG_CONFIG_HOME="+s.cache)
	out, _ := command.CombinedOutput() // the exit code tells
	return string(out), command.ProcessState.ExitCode()
}

func (s serverShell) expect(code int, says, script string) string {
	s.t.Helper()
	out, got := s.run(script)
	if got != code || !strings.Contains(out, says) {
		s.t.Fatalf("%s: exit %d, %q; want %d, %q", script, got, out, code, says)
	}
	return out
}

func (s serverShell) awaitStatus(what string, condition func(*health.Status) bool) {
	s.t.Helper()
	s.b.WaitUntil(what, func() bool {
		var status health.Status
		out, _ := s.run("sleep 0.2; dfs status --json 2>/dev/null")
		return json.Unmarshal([]byte(out), &status) == nil && status.Leader != "" && condition(&status)
	})
}

func liveVoters(s *health.Status) (ids []string) {
	for _, n := range s.NameNodes {
		if n.Role != "nonvoter" && n.Reachable {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// localGets reads an object of 6 bytes 20 times, and prints how many bytes a DataNode has sent meanwhile.
const localGets = `fetch() { curl -fsS --noproxy '*' --cacert "$AWS_CA_BUNDLE" "$@"; }
sent() { fetch -H "Authorization: Bearer $DFS_KEY" "${DFS_NAMENODES%%%%,*}/nodes/%s/metrics" | awk '$1 == "dfs_datanode_sent_bytes_total" { print $2 }'; }
before=$(sent)
fetch -H x-amz-content-sha256:UNSIGNED-PAYLOAD --aws-sigv4 aws:amz:us-east-1:s3 -u "admin:$DFS_KEY" $(yes "$AWS_ENDPOINT_URL/data/small" | head -n 20) >/dev/null
awk -v before="$before" -v after="$(sent)" 'BEGIN { print after - before }'`

func TestServersGrowAndShrink(t *testing.T) {
	b, ids := newMachines(t, 4)
	first, others := ids[0], ids[1:]
	b.StartServer(first, "--init", "--quiet")
	early := shellOf(t, b, first)
	if info, err := os.Stat(filepath.Join(b.Dir(first), "env")); err != nil || info.Mode() != 0o600 {
		t.Errorf("env: %v, %v", info, err)
	}
	early.expect(0, "small", "head -c 5000000 /dev/zero | dfs put -q - /s3/data/large && echo small | dfs put -q - /small && dfs cat /small")
	early.expect(1, "one machine", "dfs status")
	early.expect(1, "0 of 1 voting NameNodes would remain, and a majority is 1; 3 chunks could not be read", "dfs admin upgrade-check")
	early.expect(0, `"saved_by_dedup": 288894`, "dfs mkdir /d && dfs policy set /d --dedup on && seq 50000 | dfs put -q - /d/a && seq 50000 | dfs put -q - /d/b && dfs --json policy show /d")

	for _, m := range others { // all at once, for two vacancies
		b.StartServer(m, "--join", b.ServerFile(first, "join-token"))
	}
	var spare, voter string
	for _, m := range others {
		b.ServerFile(m, "env")
	}
	early.awaitStatus("the files have three replicas", func(s *health.Status) bool {
		if len(s.NameNodes) > 3 {
			t.Fatalf("there are %d NameNodes", len(s.NameNodes))
		}
		for _, m := range others {
			if slices.Contains(liveVoters(s), m) {
				voter = m
			} else {
				spare = m
			}
		}
		return s.State == health.Healthy && len(liveVoters(s)) == 3 && len(s.DataNodes) == 4
	})
	early.expect(0, "", "dfs cp /small /s3/data/small")
	b.WaitUntil("GETs through a server are all served by its own DataNode", func() bool { // under load one may be hedged
		out, _ := early.run(fmt.Sprintf(localGets, first))
		return out == "120\n"
	})
	early.expect(0, first+" can be stopped now", "dfs admin upgrade-check")
	early.expect(1, "1 of 3 voting", "dfs admin upgrade-check "+b.Address(first)+" "+voter)
	early.expect(2, "no daemon or host", "dfs admin upgrade-check nobody")

	// The first machine is lost with its directory. The early env file names no other.
	b.Kill(first)
	b.RemoveDir(first)
	early.expect(0, "small", "dfs cat /small && echo more | dfs put -q - /more")
	early.expect(1, "down or behind: "+first, "dfs admin upgrade-check "+voter)
	early.expect(0, "is removed", "dfs admin remove "+first)
	early.awaitStatus("the spare is a voter", func(s *health.Status) bool { return len(liveVoters(s)) == 3 && slices.Contains(liveVoters(s), spare) })

	// A server that is removed while it runs stays a DataNode, also after a restart.
	early.expect(0, "is removed", "dfs admin remove "+voter)
	b.WaitUntil("it drops its NameNode", func() bool { return strings.Contains(b.Log(voter), "continues without a NameNode") })
	b.Stop(voter)
	b.Start(voter)
	early.awaitStatus("its DataNode is back", func(s *health.Status) bool {
		return len(s.NameNodes) == 2 && slices.ContainsFunc(s.DataNodes, func(n health.DataNode) bool { return n.ID == voter && n.Incarnation == 2 })
	})
	if n := strings.Count(b.Log(voter), "is ready"); n != 1 || strings.Contains(b.Log(voter), "dfs-key-") {
		t.Errorf("a server that joins has said %d times that it is ready, or has printed a key", n)
	}
}

// treeContent describes all below a directory.
func treeContent(t *testing.T, dir string) string {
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
	b, ids := newMachines(t, 3)
	first, other, m := ids[0], ids[1], ids[2]
	firstStart := func(args ...string) []string {
		return append([]string{"--advertise", b.Address(m), "--port-base", "6510"}, args...)
	}
	serve := func(id string, args ...string) ([]byte, error) {
		command := b.Command(append([]string{"server", "--dir", b.Dir(id)}, args...)...)
		command.Env = nil // a new machine knows of no cluster
		return command.CombinedOutput()
	}
	b.StartServer(first, "--init", "--quiet")
	b.StartServer(other, "--init", "--quiet")
	o, token := shellOf(t, b, first), b.ServerFile(first, "join-token")
	short := strings.TrimSpace(o.expect(0, "dfs-token-1-", "dfs admin token -q --ttl 1s"))
	revoked := strings.TrimSpace(o.expect(0, "dfs-token-1-", "dfs admin token -q"))
	o.expect(0, "is revoked", "dfs admin token revoke "+revoked)
	o.expect(1, "no key can make one", "unset DFS_SECRET_FILE; dfs admin token")
	o.expect(2, "from 1s to 30d", "dfs admin token --ttl 31d")
	b.WaitUntil("the token expires", func() bool { return strings.Count(o.expect(0, "EXPIRES", "dfs admin token ls"), "\n") == 2 })
	foreign, err := credential.ParseToken(token)
	if err != nil {
		t.Fatal(err)
	}
	foreign.CA = credential.NewSecret().Fingerprint()
	taken, err := net.Listen("tcp", net.JoinHostPort(b.Address(m), "6523"))
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	b.ServerFile(other, "env")
	b.Kill(other)
	if strings.Contains(b.Log(other), "dfs-key-") || strings.Contains(b.Log(other), "dfs-token-") {
		t.Error("--quiet has printed a credential")
	}
	config := filepath.Join(t.TempDir(), "config.yaml")
	if err := os.WriteFile(config, []byte("datanode:\n  rack: a\n  id: dn7\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, test := range []struct {
		on   string
		args []string
		says string
	}{
		{m, nil, "is not the directory of a server"},
		{m, firstStart("--join", token[:len(token)-1]), "typing error"},
		{m, firstStart("--join", short), "the token expired at"},
		{m, firstStart("--join", revoked), "does not know this token"},
		{m, firstStart("--join", foreign.Text()), "no secret in common"},
		{m, []string{"--join", token, "--advertise", b.Address(m), "--port-base", "6520"}, ":6523, for S3, is in use"},
		{m, []string{"--init", "--advertise", b.Address(m), "--port-base", "6521"}, ":6523, for the DataNode, is in use"},
		{m, firstStart("--join", token, "--id", first), "choose another --id"},
		{m, firstStart("--join", token, "--data-dir", config+"/disk"), "not a directory"},
		{m, firstStart("--init", "--config", config), "config.yaml:3: -id of the datanode cannot be set"},
		{m, firstStart("--init", "--data-dir", filepath.Join(b.Dir(other), "data")), "of another cluster"},
		{m, firstStart("--peers", b.Address(first)), "needs --secret-file"},
		{m, []string{"--init", "--advertise", "0.0.0.0"}, "nobody can connect"},
		{other, []string{"--join", token}, "belongs to another cluster"},
		{other, []string{"--drop-data-dir", filepath.Join(b.Dir(other), "typo")}, "is none of the data directories"},
		{other, []string{"--drop-data-dir", filepath.Join(b.Dir(other), "data")}, "would leave no data directory"},
		{m, firstStart("--init", "--data-dir", "/disk1/dfs /disk2/dfs"), "looks like several paths"},
		{m, firstStart("--init", "--data-dir=~/chunks"), "are not expanded"},
	} {
		top := b.Path(test.on)
		if err := os.MkdirAll(top, 0o700); err != nil {
			t.Fatal(err)
		}
		before := treeContent(t, top)
		out, err := serve(test.on, test.args...)
		if err == nil || !strings.Contains(string(out), test.says) || bytes.Count(out, []byte("\n")) != 1 {
			t.Errorf("%q: %v, %q; want one line with %q", test.args, err, out, test.says)
		}
		if treeContent(t, top) != before {
			t.Fatalf("%q has left something behind", test.args)
		}
	}
	if out, _ := serve(first); !bytes.Contains(out, []byte("is running in it")) {
		t.Errorf("a second server in the directory: %q", out)
	}
	o.awaitStatus("the cluster is as it was", func(s *health.Status) bool { return len(s.NameNodes) == 1 && len(s.DataNodes) == 1 })
}

// The command is killed when each thing that a first start makes has appeared, and is repeated.
func TestKilledFirstStartIsMended(t *testing.T) {
	b, ids := newMachines(t, 2)
	first, second := ids[0], ids[1]
	interrupt := func(m string, args []string, moments ...string) {
		for _, moment := range moments {
			b.StartServer(m, args...)
			b.ServerFile(m, moment)
			b.Kill(m)
		}
		b.StartServer(m, args...)
		b.ServerFile(m, "env")
	}
	interrupt(first, []string{"--init", "--quiet"}, ".", "secret", "server.json", "meta/identity.json", "meta/raft", "data/identity.json", "gateway.pem", "join-token")
	interrupt(second, []string{"--join", b.ServerFile(first, "join-token")}, ".", "secret", "server.json", "data/identity.json", "meta/identity.json", "gateway.pem")
	o := shellOf(t, b, second)
	o.awaitStatus("both work", func(s *health.Status) bool { return len(liveVoters(s)) == 2 && len(s.DataNodes) == 2 })
	o.expect(0, "hello", "echo hello | dfs put -q - /s3/data/f && dfs cat /s3/data/f")
}
