//go:build linux

package faults

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/membership"
)

const (
	// beforeInvitations is 0.8.0, in which every server takes part in moving the votes.
	beforeInvitations = "4bfdb86f"
	// voterGoneAfter is how long both releases wait for a dead voter.
	voterGoneAfter = 5 * time.Minute
)

// mixedVoters is four servers half way through an upgrade from 0.8.0: s1 leads, s2 follows, the
// voter s3 is dead, and s4 is a spare.
type mixedVoters struct {
	*faults.Bed
	t      *testing.T
	shell  serverShell
	before map[string]int // how many changes of the group each server had made when s3 died
}

// newMixedVoters returns when the leader is about to give s3 up.
func newMixedVoters(t *testing.T, upgraded ...string) *mixedVoters {
	faults.Duration(t)
	t.Parallel()
	// With these timeouts, a busy machine does not change the leader.
	server := faults.Server{Env: []string{"DFS_NAMENODE_HEARTBEAT_TIMEOUT=4s", "DFS_NAMENODE_ELECTION_TIMEOUT=4s"}}
	b := faults.New(t, faults.Options{Servers: slices.Repeat([]faults.Server{server}, 4), Binary: faults.Earlier(t, beforeInvitations)})
	m := &mixedVoters{Bed: b, t: t, shell: shellOf(t, b, "s1"), before: make(map[string]int)}
	for _, id := range upgraded {
		m.upgrade(id)
	}
	m.awaitVoters("s1", "s2", "s3")
	operator := admin.New(b.Client())
	b.WaitUntil("s1 leads", func() bool { return b.Leader() == "s1" || operator.Transfer(t.Context(), "s1") == nil })
	for _, id := range b.Servers() {
		m.before[id] = len(membership.Changes(b.Log(id)))
	}
	b.Kill("s3")
	time.Sleep(voterGoneAfter - 10*time.Second)
	m.expectSteps()
	return m
}

func (m *mixedVoters) upgrade(id string) {
	if m.Running(id) {
		m.Stop(id)
	}
	m.SetBinary(id, "")
	m.Start(id)
	m.WaitReady()
}

func (m *mixedVoters) awaitVoters(want ...string) {
	m.t.Helper()
	m.shell.awaitStatus("the voters are "+strings.Join(want, " "), func(s *health.Status) bool {
		return slices.Equal(liveVoters(s), want) && len(s.NameNodes) == len(want)
	})
}

// expectSteps compares all changes of the Raft group since the death of s3.
func (m *mixedVoters) expectSteps(want ...string) {
	m.t.Helper()
	var got []string
	for _, id := range m.Servers() {
		for _, change := range membership.Changes(m.Log(id))[m.before[id]:] {
			got = append(got, id+": "+change.Step)
		}
	}
	if !slices.Equal(got, want) {
		m.t.Fatalf("the group was changed by %q; want %q", got, want)
	}
}

// finish brings s3 back as a spare, and completes the upgrade. Neither changes the group again.
func (m *mixedVoters) finish(old string, steps ...string) {
	m.t.Helper()
	m.awaitVoters("s1", "s2", "s4")
	m.expectSteps(steps...)
	m.SetBinary("s3", "")
	m.Start("s3")
	m.WaitUntil("s3 has set its meta-dir aside", func() bool {
		aside, _ := filepath.Glob(m.MetaDir("s3") + ".old-*") // the pattern is valid
		return len(aside) == 1
	})
	m.upgrade(old)
	m.WaitUntil("the upgrade is finalized", func() bool { return m.Command("admin", "upgrade", "finalize").Run() == nil })
	m.shell.awaitStatus("s3 could take a vote", func(s *health.Status) bool { return s.State == health.Healthy && s.Votes != nil && s.Votes.Replaceable })
	m.expectSteps(steps...)
}

// The leader of 0.8.0 makes a vacancy, as it always has. The upgraded servers only fill it.
func TestALeaderOf080ReplacesADeadVoterAmongUpgradedServers(t *testing.T) {
	m := newMixedVoters(t, "s2", "s4")
	m.finish("s1", "s1: RemoveServer s3", "s1: AddNonvoter s4", "s1: AddVoter s4")
}

// Neither the follower nor the spare of 0.8.0 changes the group of an upgraded leader.
func TestAnUpgradedLeaderReplacesADeadVoterAmongServersOf080(t *testing.T) {
	m := newMixedVoters(t, "s1")
	m.shell.awaitStatus("the status asks for the upgrade of the spare", func(s *health.Status) bool {
		return slices.ContainsFunc(s.Findings, func(f health.Finding) bool {
			return f.Cause == health.SpareCannotJoin && strings.Contains(f.Reason, "upgrade it")
		})
	})
	m.expectSteps()
	m.upgrade("s4")
	m.finish("s2", "s1: AddNonvoter s4", "s1: AddVoter s4", "s1: RemoveServer s3")
}
