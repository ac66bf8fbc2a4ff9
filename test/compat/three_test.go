package compat

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/snapshot"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// threeServersFile has three servers with two disks each, and a coded file: 2+1, or from level 12 on 4+2
// in pairs. Only the config.yaml of host1, which was the leader, keeps the trash for more than a second.
// host3 was killed before the second half was written, so its log is shorter.
const threeServersFile = "three-servers.tar.gz"

const codedFile = "/coded/file"

// codedContent has four chunks of 128 KiB, which fill a stripe.
var codedContent = lines(8065)

// isolate starts namespaces in which the addresses and directories that servers remember are free:
// the test's directory is /srv, and each disk is a file system. They end with the standard input.
const isolate = `ip link set lo up
mount --bind "$0" /srv
cd /srv
for disk in host1-a host1-b host2-a host2-b host3-a host3-b; do
  mkdir $disk
  mount -t tmpfs -o size=512m,mode=700 tmpfs $disk
done
echo ready
exec cat`

// threeServers has the command line for all servers, and each of them.
type threeServers struct {
	*cluster
	hosts map[int]*cluster
}

func portBase(host int) int { return 8000 + 10*host }

func hostURL(host int) string { return fmt.Sprintf("https://127.0.0.1:%d", portBase(host)) }

func newThreeServers(t *testing.T) *threeServers {
	if err := exec.Command("unshare", "--net", "--mount", "true").Run(); err != nil {
		t.Skipf("three servers need root, for their own network and disks: %v", err)
	}
	dir := t.TempDir()
	holder := exec.CommandContext(t.Context(), "unshare", "--net", "--mount", "sh", "-ec", isolate, dir)
	holder.Stderr = os.Stderr
	if _, err := holder.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	out, err := holder.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := holder.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = holder.Wait() }) // the end of the test has killed it
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		t.Fatalf("the namespaces are not set up: %v", err)
	}
	return &threeServers{hosts: map[int]*cluster{}, cluster: &cluster{
		t: t, dir: dir,
		env:   []string{"HOME=" + t.TempDir(), "DFS_NAMENODES=" + hostURL(1) + "," + hostURL(2) + "," + hostURL(3), "DFS_SECRET_FILE=host1/secret"},
		enter: []string{"nsenter", "--target", strconv.Itoa(holder.Process.Pid), "--net", "--mount", "--wd"},
	}}
}

func (s *threeServers) start(host int, flags ...string) {
	server := *s.cluster
	server.launch(serverSettings, append([]string{"server", "--dir", fmt.Sprint("host", host)}, flags...))
	s.hosts[host] = &server
}

// add starts a new server.
func (s *threeServers) add(host int, trashExpiry string, flags ...string) {
	id := fmt.Sprint("host", host)
	if err := os.Mkdir(filepath.Join(s.dir, id), 0o700); err != nil {
		s.t.Fatal(err)
	}
	s.save(id+"/config.yaml", "namenode:\n  trash-expiry: "+trashExpiry+"\n")
	s.start(host, append(flags, "--id", id, "--advertise", "127.0.0.1", "--port-base", strconv.Itoa(portBase(host)),
		"--data-dir", "/srv/"+id+"-a/dfs,/srv/"+id+"-b/dfs")...)
	s.waitFor(id, "nodes")
}

func (s *threeServers) killAll() {
	for _, server := range s.hosts {
		server.kill()
	}
}

// waitForStatus waits until the status is as described.
func (s *threeServers) waitForStatus(description string, holds func(*health.Status) bool) {
	s.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
		var status health.Status
		out, _ := s.command("--timeout", "5s", "--json", "status").Output() // exits 1 unless all is well
		if json.Unmarshal(out, &status) == nil && holds(&status) {
			return
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("the status does not show %s: %s", description, out)
		}
	}
}

func hasThreeVoters(status *health.Status) bool {
	voters := 0
	for _, n := range status.NameNodes {
		if n.Reachable && n.Role != "nonvoter" {
			voters++
		}
	}
	return voters == 3
}

// writeThreeServers runs three servers of the binary, and returns their directories and disks.
func writeThreeServers(t *testing.T, version string) []byte {
	level, s := levelOf(t, version), newThreeServers(t)
	s.add(1, "876000h", "--init")
	s.waitFor("", "admin", "upgrade", "finalize")
	s.waitFor("data", "ls", "/s3")
	for _, host := range []int{2, 3} {
		s.add(host, "1s", "--join", strings.TrimSpace(s.dfs("admin", "token")))
	}
	s.waitForStatus("three voters", hasThreeVoters)

	code := "2+1"
	if level >= dfs.Level011 {
		code = "4+2"
		s.waitFor("", "admin", "config", "set", "shards-per-server", "2")
	}
	s.dfs("mkdir", filepath.Dir(codedFile))
	s.dfs("policy", "set", filepath.Dir(codedFile), "--redundancy", code, "--allow-weaker", "--encode-after", "0s")
	s.pipe(codedContent, "upload", "--chunk-size", "128KiB", "-", codedFile)
	s.waitForCoding(level)

	s.writeHalf(halves[0], level)
	s.dfs("admin", "snapshot")
	s.hosts[3].kill()
	s.writeHalf(halves[1], level)
	s.wantOutput("host1", "admin", "leader")
	s.wantTrash()
	s.killAll()
	return []byte(output(t, s.program(t.Context(), "tar", "-cz", "--sparse", "--owner=0", "--group=0", ".")))
}

// waitForCoding waits until all of the coded file is in stripes, and those in pairs have six disks.
func (s *threeServers) waitForCoding(written uint64) {
	s.t.Helper()
	s.waitForStatus("the coded file", func(status *health.Status) bool {
		return int(status.Totals.Coded) == len(codedContent)
	})
	if written >= dfs.Level011 {
		s.wantOutput("2", "admin", "config", "get", "shards-per-server")
		s.waitFor("any 1 server, or any 2 disks", "policy", "show", filepath.Dir(codedFile))
	}
}

func (s *threeServers) wantTrash() {
	s.t.Helper()
	for _, half := range halves {
		s.wantOutput(half+"/deleted", "trash", "ls")
	}
}

// TestThreeServers starts the two servers whose own setting would empty the trash, and then the third.
func TestThreeServers(t *testing.T) {
	forEachRelease(t, threeServersFile, func(t *testing.T, version, file string) {
		level, s := levelOf(t, version), newThreeServers(t)
		archive, err := os.Open(file)
		if err != nil {
			t.Fatal(err)
		}
		defer archive.Close()
		extract := s.program(t.Context(), "tar", "-xz", "--no-same-owner")
		extract.Stdin = archive
		output(t, extract)

		s.start(2)
		s.start(3)
		s.waitFor(codedContent, "cat", codedFile) // without the shards of host1
		s.wantLevel(levelAtStart(level))
		s.outlastExpiry()
		s.wantTrash()

		s.start(1)
		s.waitForStatus("three voters", hasThreeVoters)
		s.check(level, levelAtStart(level))
		s.waitForCoding(level)
		s.wantEqualStates()
		s.dfs("admin", "upgrade", "finalize")
		s.killAll()

		for host := range s.hosts {
			s.start(host)
		}
		s.waitFor(codedContent, "cat", codedFile)
		s.check(level, fsm.MaxLevel)
		s.restoreTrash()
		s.wantEqualStates()
	})
}

// outlastExpiry gives the leader the time to empty the trash, which it must not do.
func (s *threeServers) outlastExpiry() { time.Sleep(10 * time.Second) }

// wantEqualStates compares the snapshots of the three NameNodes, once they have applied the same entries.
// Backups would not do: the log records each one, so the next has a later index.
func (s *threeServers) wantEqualStates() {
	s.t.Helper()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(200 * time.Millisecond) {
		s.dfs("admin", "snapshot")
		states, indexes := map[string]bool{}, map[uint64]bool{}
		for host := range s.hosts {
			state, index := s.stateOf(host)
			states[state], indexes[index] = true, true
		}
		if len(indexes) > 1 {
			continue
		}
		if len(states) > 1 {
			s.t.Errorf("the NameNodes have different states after the same entries: %v", states)
		}
		return
	}
	s.t.Fatal("the NameNodes do not reach the same log entry")
}

// stateOf returns the documents in the last snapshot of a NameNode, and the last entry that it had applied.
func (s *threeServers) stateOf(host int) (documents string, index uint64) {
	s.t.Helper()
	meta := fmt.Sprintf("host%d/meta/", host)
	documents = output(s.t, s.program(s.t.Context(), "cat", meta+snapshot.Files, meta+snapshot.Nodes))
	var files struct {
		Index uint64 `json:"applied_index"`
	}
	if err := json.NewDecoder(strings.NewReader(documents)).Decode(&files); err != nil || files.Index == 0 {
		s.t.Fatalf("the snapshot of host%d has no applied index: %v", host, err)
	}
	return documents, files.Index
}
