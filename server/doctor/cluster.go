package doctor

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/health"
)

const (
	maxOffset = time.Second // between this machine's clock and the NameNode's
	maxDials  = 32          // at a time
)

// peer is a daemon that the cluster hears from.
type peer struct{ name, address string }

// peers returns the daemons that the cluster hears from, each with its HOST:PORT.
func (e *exam) peers() (peers []peer) {
	if e.Status == nil {
		return nil
	}
	add := func(name, baseURL string) {
		if u, err := url.Parse(baseURL); err == nil && u.Hostname() != "" {
			port := u.Port()
			if port == "" {
				port = u.Scheme // "http" and "https" are names of ports
			}
			peers = append(peers, peer{name, net.JoinHostPort(u.Hostname(), port)})
		}
	}
	for _, n := range e.Status.NameNodes {
		if n.Reachable {
			add("NameNode "+n.ID, n.URL)
		}
	}
	for _, n := range e.Status.DataNodes {
		if e.runs(n.ID) {
			add("DataNode "+n.ID, n.URL)
		}
	}
	return peers
}

// cluster checks the network and this machine's clock, and then reports the findings of the cluster's status.
func (e *exam) cluster(ctx context.Context) {
	s := e.Status
	if s == nil {
		e.add("cluster", Warning, fmt.Sprintf("The cluster was not checked: %s", e.NoStatus), "This is expected before its first start. Run `dfs doctor` again afterwards.")
		return
	}
	e.reach(ctx)
	// If the clocks agree, the time of the status lies between the request and the response.
	ahead, behind := e.Asked.Sub(s.Time), s.Time.Sub(e.Answered)
	if offset := max(ahead, behind); offset > maxOffset {
		e.add("clocks", Failed, fmt.Sprintf("The clock of this machine is %s off that of the NameNode that responded.", health.Span(offset.Seconds())),
			"Enable time synchronization on both: `timedatectl set-ntp true`.")
	}
	e.statusFindings(s)
}

// statusFindings reports each main finding of the cluster's status under the check that its cause belongs to.
func (e *exam) statusFindings(s *health.Status) {
	newestSnapshot := newest(s, "snapshot", func(n *health.NameNode) time.Time { return n.SnapshotAt })
	newestBackup := newest(s, "backup", func(n *health.NameNode) time.Time { return n.Backup.At })
	groups := []struct {
		check     string
		okMessage string         // is reported if the group has no finding
		causes    []health.Cause // nil takes all findings that no earlier group has taken
	}{
		{"leadership", fmt.Sprintf("%s is the leader. Unplanned elections in the last ten minutes: %d.", s.Leader, s.Elections), []health.Cause{health.MajorityDown, health.NoElection, health.LeaderUnstable}},
		{"clocks", "The clocks of all daemons agree within a second.", []health.Cause{health.ClockWrong}},
		{"versions", fmt.Sprintf("All daemons run the same version, at feature level %d.", s.Level), []health.Cause{health.VersionRefused, health.MixedVersions, health.UpgradeOpen}},
		{"latency", "No NameNode reports slow fsyncs of its Raft log.", []health.Cause{health.MetaDirSlow}},
		{"snapshots", "No snapshot is overdue. " + newestSnapshot, []health.Cause{health.SnapshotOverdue}},
		{"backups", "No backup is failing. " + newestBackup, []health.Cause{health.BackupFailing, health.BackupOld, health.NoBackups}},
		{"cluster", "Every file has all its replicas, and the cluster has " + s.Capacity.Room() + ".", nil},
	}
	pending := s.MainFindings()
	for _, group := range groups {
		before := len(e.found)
		var others []health.Finding
		for _, f := range pending {
			if group.causes != nil && !slices.Contains(group.causes, f.Cause) {
				others = append(others, f)
				continue
			}
			result := Warning
			if f.State == health.AtRisk || f.State == health.NoQuorum {
				result = Failed
			}
			e.add(group.check, result, f.Reason, f.Advice...)
		}
		pending = others
		// Without a leader the status has evaluated nothing else, so the lack of a finding proves nothing.
		if len(e.found) == before && s.Leader != "" {
			e.ok(group.check, "%s", group.okMessage)
		}
	}
}

// newest says how old the newest snapshot or backup of any NameNode is, correcting for each one's clock offset.
func newest(s *health.Status, what string, writtenAt func(*health.NameNode) time.Time) string {
	var at time.Time
	for i := range s.NameNodes {
		n := &s.NameNodes[i]
		offset := time.Duration(n.ClockOffset * float64(time.Second))
		corrected := writtenAt(n).Add(-offset)
		if !writtenAt(n).IsZero() && corrected.After(at) {
			at = corrected
		}
	}
	if at.IsZero() {
		return "None has been written yet."
	}
	age := max(0, s.Time.Sub(at).Seconds())
	return fmt.Sprintf("The newest %s is %s old.", what, health.Span(age))
}

// reach dials every daemon from here: a client needs them all.
func (e *exam) reach(ctx context.Context) {
	peers := e.peers()
	failures := make([]error, len(peers))
	var dialling errgroup.Group
	dialling.SetLimit(maxDials)
	for i, p := range peers {
		dialling.Go(func() error {
			failures[i] = dial(ctx, p.address)
			return failures[i]
		})
	}
	if dialling.Wait() == nil {
		e.ok("network", "This machine reaches all %d running daemons.", len(peers))
	}
	for i, err := range failures {
		if err != nil {
			e.add("network", Failed, fmt.Sprintf("This machine cannot reach %s: %s", peers[i].name, err), "Allow connections to "+peers[i].address+" in the firewalls.")
		}
	}
}
