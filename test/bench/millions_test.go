//go:build linux

package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const (
	rowLoad   = "load of a snapshot, s"
	rowStat   = "stat, median, ms"
	rowList   = "first page of a listing, median, ms"
	rowUpload = "upload of 1 KiB, median, ms"
)

// runMillions measures servers with their defaults on seeded namespaces.
func runMillions(t *turn) {
	first := t.size("FIRST_OBJECTS", 1_000_000, 10_000)
	objects := t.size("OBJECTS", 10_000_000, 100_000)
	measure := func(servers, count int, unit string, files content) (column string) {
		column = fmt.Sprintf("%s, %s %s", map[int]string{1: "one server", 3: "three servers"}[servers], number(float64(count)), unit)
		t.part(fmt.Sprint(servers, "-", count, "-", unit), func(t *turn) {
			t.column = column
			newMillions(t, servers, files).measure()
		})
		return column
	}
	for _, large := range []struct{ servers, objects int }{{1, objects}, {3, t.size("THREE_OBJECTS", objects, objects)}} {
		small := measure(large.servers, first, "objects", sdkObjects(first))
		t.column = measure(large.servers, large.objects, "objects", sdkObjects(large.objects))
		t.compare(rowLoad, "load", small, atMost(1.2*float64(large.objects)/float64(first)))
		t.compare(rowStat, "stat", small, lessIsBetter)
		t.compare(rowList, "listing", small, lessIsBetter)
		t.compare(rowUpload, "upload", small, lessIsBetter)
	}
	files := (t.size("CHUNKS", 10_000_000, 100_000) + dataPerFile - 1) / dataPerFile
	measure(3, files*dataPerFile, "chunks", codedFiles(files))
}

// compare records the ratio of a figure to that of a smaller namespace, if both were measured.
func (t *turn) compare(row, what, smaller string, bound aim) {
	now, measured := t.results.cell(row, t.column)
	before, measuredBefore := t.results.cell(row, smaller)
	if measured && measuredBefore {
		bound.Check = true
		t.record(what+", over that of the smaller namespace", now.Value/before.Value, bound)
	}
}

// millions is a cluster with a seeded namespace under a light load.
type millions struct {
	*run
	servers   int // that vote, and store what is written
	files     content
	simulated []*simulatedNode
	client    *client.Client
	operator  *admin.Client
	writes    *lightLoad
	peak      float64 // MiB of resident memory, of any server so far
}

// newMillions returns with the servers killed.
func newMillions(t *turn, servers int, files content) *millions {
	c := t.servers(servers)
	m := &millions{run: newRun(c), servers: servers, files: files, simulated: c.simulateNodes(), client: c.Client()}
	patient, err := client.New(client.Config{NameNodes: c.urls(), Credential: c.key, Timeout: timeout}) // as with --timeout
	t.must(err)
	t.Cleanup(patient.Close)
	m.operator = admin.New(patient)
	// This path is as deep and as long as the seeded ones, which the directories above must know.
	t.must(m.client.MkdirAll(t.Context(), path.Join(seededBucket, "written0", path.Base(files.key(0)))))
	if _, coded := files.(codedFiles); coded {
		_, err := m.client.SetPolicy(t.Context(), seededBucket, client.PolicyChange{Set: map[string]string{client.SettingRedundancy: "4+2"}})
		t.must(err)
	}
	m.awaitVoters()
	c.Kill(c.Servers()...)
	c.seed(c.Servers(), files, m.simulated)
	return m
}

func (m *millions) measure() {
	m.restartAll()
	defer m.writes.stop()
	m.timeRequests()
	m.keepUp()
	if m.servers > 1 {
		m.restartInTurn()
		m.addSpare()
	}
	m.recordPeak(m.Servers()...)
	leader := m.Leader()
	m.t.record("namespace as it is counted, MiB", m.metric(leader, "dfs_namenode_state_bytes")/mib)
	memory := math.Floor(2 * m.metric(leader, "dfs_namenode_state_limit_bytes") / mib) // the setting
	m.t.record("peak of a server's resident memory, MiB", m.peak, atMost(memory))
	var asked int64
	for _, n := range m.simulated {
		asked += n.asked.Load()
	}
	m.t.record("orders and inventories for the simulated DataNodes", float64(asked), checkAtMost(0.5))
}

func (m *millions) recordPeak(ids ...string) {
	for _, id := range ids {
		if m.Running(id) {
			m.peak = max(m.peak, m.t.memoryMiB("VmHWM", m.PID(id)))
		}
	}
}

// awaitStatus asks twice a second, because a status is work for all NameNodes.
func (m *millions) awaitStatus(what string, holds func(*health.Status) bool) {
	m.until(what, func() bool {
		status, err := m.operator.Status(m.t.Context())
		if err == nil && status.Leader != "" && holds(&status) {
			return true
		}
		time.Sleep(4 * poll)
		return false
	})
}

// awaitVoters waits until the voters are complete and fit.
func (m *millions) awaitVoters() {
	m.awaitStatus("all voters are fit", func(status *health.Status) bool {
		fit := slices.DeleteFunc(status.ServerList(), func(s health.ServerStatus) bool { return !s.Votes() || status.Lacks(&s) != "" })
		return len(fit) == m.servers
	})
}

func (m *millions) restartAll() {
	began := time.Now()
	m.Start(m.Servers()...)
	m.until("a write succeeds", func() bool {
		err := m.upload(m.t.Context(), "first")
		if err != nil {
			m.t.Logf("no write yet: %v", err)
		}
		return err == nil
	})
	m.t.record("restart of all, to the first write, s", time.Since(began).Seconds(), atMost(40))
	m.writes = startLightLoad(m)
	m.awaitVoters()
	leader := m.Leader()
	m.t.record(rowLoad, m.metric(leader, "dfs_namenode_raft_snapshot_load_seconds"))
	m.t.record("Raft snapshot, MB", m.metric(leader, "dfs_namenode_raft_snapshot_size_bytes")/1e6)
}

func (m *millions) upload(ctx context.Context, name string) error {
	_, err := m.client.Upload(ctx, path.Join(seededBucket, "written0", name), bytes.NewReader(make([]byte, kib)), client.UploadOptions{Size: kib, Overwrite: true, Replication: &m.servers})
	return err
}

func (m *millions) anyFile() string { return path.Join(seededBucket, m.files.key(rand.Int())) }

// timeRequests waits for the leader's first scans, and then makes one request at a time.
func (m *millions) timeRequests() {
	ctx, leader := m.t.Context(), m.Leader()
	kinds := []string{"replication"}
	if _, coded := m.files.(codedFiles); coded {
		kinds = append(kinds, "stripes")
	}
	for _, kind := range kinds {
		name := fmt.Sprintf("dfs_namenode_scan_seconds{kind=%q}", kind)
		m.until("the leader has scanned", func() bool { return !math.IsNaN(m.metric(m.Leader(), name)) })
		m.t.record("scan of "+kind+", s", m.metric(leader, name))
	}
	measure := func(row string, request func(i int) error) {
		times := make([]float64, 300)
		for i := range times {
			began := time.Now()
			m.t.must(request(i))
			times[i] = 1000 * time.Since(began).Seconds()
		}
		m.t.record(row, median(times))
	}
	measure(rowStat, func(int) error {
		_, err := m.client.Stat(ctx, m.anyFile())
		return err
	})
	measure(rowList, func(int) error {
		for _, err := range m.client.List(ctx, path.Dir(m.anyFile())) {
			return err
		}
		return errors.New("a directory is empty")
	})
	measure(rowUpload, func(i int) error { return m.upload(ctx, fmt.Sprint("timed-", i)) })
}

// keepUp has all voters take a snapshot at once, and then the leader a backup beside a scan.
func (m *millions) keepUp() {
	const term = "dfs_namenode_raft_term"
	leader := m.Leader()
	before := m.metric(leader, term)
	m.writes.longestPause()
	began := time.Now()
	m.snapshotAll()
	m.t.record("snapshots of all voters, s", time.Since(began).Seconds())
	began = time.Now()
	m.t.together(2, 2, func(ctx context.Context, i int) error {
		if i == 1 {
			return m.operator.Backup(ctx, "", func(r io.Reader) error {
				_, err := io.Copy(io.Discard, r)
				return err
			})
		}
		report, err := m.operator.Fsck(ctx)
		if err == nil && slices.ContainsFunc(report.Problems, func(p admin.Problem) bool { return strings.Contains(strings.Join(p.Files, " "), "/user-") }) {
			err = fmt.Errorf("the seeded files are not sound: %+v", report.Problems[0])
		}
		return err
	})
	m.t.record("backup beside fsck, s", time.Since(began).Seconds())
	m.t.record("longest pause of writes during these, s", m.writes.longestPause())
	m.t.record("elections during these", m.metric(m.Leader(), term)-before, lessIsBetter)
}

func (m *millions) snapshotAll() {
	ids := m.Servers()
	m.t.together(len(ids), len(ids), func(ctx context.Context, i int) error {
		_, err := m.operator.Snapshot(ctx, m.URL(ids[i-1]), 0)
		return err
	})
}

// restartInTurn restarts each server as soon as the one before is fit again.
func (m *millions) restartInTurn() {
	m.writes.longestPause()
	var longest time.Duration
	for _, id := range m.Servers() {
		m.recordPeak(id)
		m.Stop(id)
		began := time.Now()
		m.Start(id)
		m.awaitVoters()
		longest = max(longest, time.Since(began))
	}
	m.t.record("restart of one server, until it is eligible to lead, s", longest.Seconds())
	m.t.record("longest pause of writes in a rolling restart, s", m.writes.longestPause(), atMost(2))
}

// addSpare takes the vote from a follower, and stops that one to free its memory.
func (m *millions) addSpare() {
	leaving := m.Others(m.Leader())[0]
	spare := m.AddServer(faults.Server{})
	m.writes.longestPause()
	began := time.Now()
	m.recordPeak(leaving)
	m.t.must(m.operator.RemoveMember(m.t.Context(), leaving))
	m.Stop(leaving)
	m.awaitVoters()
	m.t.record("a spare gets its snapshot and its vote, s", time.Since(began).Seconds())
	m.t.record("longest pause of writes meanwhile, s", m.writes.longestPause(), atMost(2))
	const stateBytes = "dfs_namenode_state_bytes"
	if has, want := m.metric(spare, stateBytes), m.metric(m.Leader(), stateBytes); !(has > 0.99*want) {
		m.t.Errorf("the spare has a state of %.0f bytes, and the leader one of %.0f", has, want)
	}
}

// lightLoad is a client that uploads a small file and looks at another, 20 times a second.
type lightLoad struct {
	stop func()

	mu      sync.Mutex
	last    time.Time // when an upload last succeeded
	longest time.Duration
}

func startLightLoad(m *millions) *lightLoad {
	ctx, cancel := context.WithCancel(m.t.Context())
	var running sync.WaitGroup
	l := &lightLoad{last: time.Now(), stop: func() {
		cancel()
		running.Wait()
	}}
	running.Go(func() {
		for i := 0; dfs.Sleep(ctx, 50*time.Millisecond) == nil; i++ {
			err := m.upload(ctx, fmt.Sprint("light-", i))
			if err == nil {
				l.mu.Lock()
				l.longest = max(l.longest, time.Since(l.last))
				l.last = time.Now()
				l.mu.Unlock()
				_, err = m.client.Stat(ctx, m.anyFile())
			}
			if err != nil && ctx.Err() == nil {
				m.t.Errorf("the light load has failed: %v", err)
			}
		}
	})
	return l
}

// longestPause returns the longest time between two uploads since it was last called, in seconds.
func (l *lightLoad) longestPause() float64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	longest := max(l.longest, time.Since(l.last))
	l.longest = 0
	return longest.Seconds()
}
