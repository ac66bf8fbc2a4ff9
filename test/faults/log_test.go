//go:build linux

package faults

import (
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// newPiped is a small cluster whose nodes log through pipes.
func newPiped(t *testing.T) *healing {
	t.Helper()
	return newHealing(t, 3, func(o *faults.Options) { o.PipedLogs = true })
}

// eachRole calls harm with the leader, a follower and a DataNode in turn, and
// with a NameNode that may go meanwhile, so that the other has something to log.
func (h *healing) eachRole(harm func(id, other string)) {
	h.t.Helper()
	first := h.b.Leader()
	harm(first, h.b.Others(first)[0])
	leader := h.b.Leader()
	harm(h.b.Others(leader, first)[0], leader)
	harm("dn1", h.b.Leader())
}

// goesOn makes sure that a node takes part in the work of the cluster, while one
// NameNode is missing.
func (h *healing) goesOn(id string) {
	h.t.Helper()
	for range 3 {
		h.fill(h.chunks + 3)
	}
	h.readAll()
	if strings.HasPrefix(id, "dn") {
		h.heartbeats(5, id)
		if state := h.node(id).State; state != "up" {
			h.t.Errorf("%s is %s", id, state)
		}
	}
	if status := h.health(id); status != http.StatusOK {
		h.t.Errorf("/health of %s answers %d", id, status)
	}
}

func (h *healing) health(id string) int {
	h.t.Helper()
	probe := &http.Client{Timeout: 10 * time.Second}
	defer probe.CloseIdleConnections()
	response, err := probe.Get(h.b.URL(id) + "/health")
	if err != nil {
		h.t.Fatal(err)
	}
	_ = response.Body.Close() // only the status counts
	return response.StatusCode
}

// TestStalledLog: whoever reads the log of a node stands still. The node works on
// all the same, the lines come when it is read again, and it can be stopped.
func TestStalledLog(t *testing.T) {
	h := newPiped(t)
	h.eachRole(func(id, other string) {
		h.b.StallLog(id)
		h.b.Kill(other)
		h.goesOn(id)
		read := len(h.b.Log(id))
		h.b.ReadLog(id)
		h.b.WaitUntil("the log of "+id+" comes", func() bool { return len(h.b.Log(id)) > read })
		h.b.StallLog(id)
		h.b.Start(other)
		h.b.WaitReady()
		h.b.Stop(id)
		h.b.ReadLog(id)
		h.b.Start(id)
		h.b.WaitReady()
	})
	h.readAll()
}

// TestEndedLog: whoever reads the log of a node ends. The node works on all the
// same, and can be stopped.
func TestEndedLog(t *testing.T) {
	h := newPiped(t)
	var harmed []string
	h.eachRole(func(id, other string) {
		harmed = append(harmed, id)
		h.b.EndLogReader(id)
		h.b.Kill(other)
		h.goesOn(id)
		if !h.b.Running(id) {
			t.Fatalf("%s has ended with the reader of its log", id)
		}
		h.b.Start(other)
		h.b.WaitReady()
	})
	for _, id := range harmed {
		if h.b.Running(id) { // a NameNode may have been chosen twice
			h.b.Stop(id)
		}
	}
}

// TestCleanStop: a whole cluster is stopped node by node, under load. No log has
// an error in it, and each ends by saying that the node has stopped.
func TestCleanStop(t *testing.T) {
	h := newHealing(t, 3, nil)
	h.fill(9)
	stop := h.traffic()
	h.b.Stop("dn3")
	h.b.Stop(h.b.Leader())
	stop()
	h.b.Stop(h.b.Leader())
	for _, id := range append(h.b.DataNodes(), h.b.NameNodes()...) {
		if h.b.Running(id) {
			h.b.Stop(id)
		}
	}
	for _, id := range append(h.b.DataNodes(), h.b.NameNodes()...) {
		log := strings.TrimSpace(h.b.Log(id))
		if errors := regexp.MustCompile(`(?m)^.*\[ERROR\].*$`).FindAllString(log, -1); errors != nil {
			t.Errorf("%s calls what comes of a stop an error:\n%s", id, strings.Join(errors, "\n"))
		}
		if !strings.HasSuffix(log, id+": stopped") {
			t.Errorf("%s ends without saying that it has stopped: %.300s", id, lastLine(log))
		}
	}
}

// TestSignals: SIGHUP ends no daemon, and is said, or stays ignored; a second
// SIGTERM does not wait for what the first one waits for; SIGQUIT leaves what all
// goroutines did.
func TestSignals(t *testing.T) {
	// Under nohup the nodes would inherit that SIGHUP is ignored; what this process
	// handles, they do not.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	h := newHealing(t, 3, func(o *faults.Options) { o.Open = true })
	for _, id := range []string{"nn1", "dn1"} {
		h.b.Signal(id, syscall.SIGHUP)
		h.b.WaitUntil(id+" speaks of SIGHUP", func() bool { return strings.Contains(h.b.Log(id), "SIGHUP changes nothing") })
	}
	h.fill(3)

	slow, err := net.Dial("tcp", strings.TrimPrefix(h.b.URL("dn2"), "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer slow.Close()
	if _, err := slow.Write([]byte("PUT /chunks/00000000000fffff HTTP/1.1\r\nHost: dn2\r\nX-DFS-CRC32C: 00000000\r\nContent-Length: 1000000\r\n\r\nx")); err != nil {
		t.Fatal(err)
	}
	h.heartbeats(1, "dn2") // by then the request is being served
	h.b.Signal("dn2", syscall.SIGTERM)
	h.b.WaitUntil("dn2 stops in good order", func() bool { return strings.Contains(h.b.Log("dn2"), "stopping gracefully") })
	if !h.b.Running("dn2") {
		t.Error("dn2 does not wait for the request, so that this test shows nothing")
	}
	h.b.Signal("dn2", syscall.SIGTERM)
	h.b.WaitEnded("dn2")
	if strings.Contains(h.b.Log("dn2"), "dn2: stopped") {
		t.Error("dn2 has waited for the request")
	}

	h.b.Signal("dn3", syscall.SIGQUIT)
	h.b.WaitEnded("dn3")
	if log := h.b.Log("dn3"); !strings.Contains(log, "SIGQUIT: quit") || !regexp.MustCompile(`(?m)^goroutine 1 .*\[.*\]:$`).MatchString(log) {
		t.Error("SIGQUIT leaves no goroutines in the log")
	}
	h.nohup()
}

// nohup starts a DataNode as somebody does who wants to log out.
func (h *healing) nohup() {
	h.t.Helper()
	nohup, err := exec.LookPath("nohup")
	if err != nil {
		h.t.Skip("no nohup here")
	}
	dir := h.t.TempDir()
	name := filepath.Join(dir, "log")
	log, err := os.Create(name)
	if err != nil {
		h.t.Fatal(err)
	}
	defer log.Close()
	line := h.b.Command("datanode", "-id", "dn9", "-addr", "127.0.0.1:0", "-data-dir", filepath.Join(dir, "data")).Args
	cmd := exec.CommandContext(h.t.Context(), nohup, line...)
	cmd.Env = append(os.Environ(), "DFS_NAMENODES="+h.b.URL("nn1"))
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		h.t.Fatal(err)
	}
	says := func(words string) func() bool {
		return func() bool {
			text, err := os.ReadFile(name)
			if err != nil {
				h.t.Fatal(err)
			}
			return strings.Contains(string(text), words)
		}
	}
	h.b.WaitUntil("the DataNode under nohup serves", says("DataNode is serving"))
	for _, signal := range []os.Signal{syscall.SIGHUP, syscall.SIGTERM} {
		if err := cmd.Process.Signal(signal); err != nil {
			h.t.Fatal(err)
		}
	}
	if err := cmd.Wait(); err != nil || !says("dn9: stopped")() || says("SIGHUP")() {
		h.t.Errorf("under nohup: %v, speaks of SIGHUP: %t", err, says("SIGHUP")())
	}
}

func lastLine(log string) string { return log[strings.LastIndexByte(log, '\n')+1:] }
