package scenario

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
)

// voterFaults leave a voter running, and yet unable to do its part.
var voterFaults = []row{
	{"put the leader behind a firewall", firewallLeader("takes", firewall), several | simulated},
	{"let the leader make no connections", firewallLeader("makes", firewallOutgoing), several | simulated},
	{"let the leader neither take nor make connections", firewallLeader("takes and makes", firewall, firewallOutgoing), several | simulated},
	{"grow the namespace to its limit on unequal voters", outgrowVoters, several | simulated},
	{"let a voter die in every load", crashLoop, several | resizes | simulated},
	{"damage the leader's snapshot before a member needs it", damageSnapshot, several | simulated},
}

// firewallLeader is like 'ufw enable': the leader keeps its connections to the followers, so their timeouts call no election.
func firewallLeader(verb string, rules ...fault) func(*run) {
	return func(r *run) {
		r.settleVotes()
		leader, voters := r.leader(), r.voters()
		defer r.startSharedLoad()()
		r.record("== the fault: the leader %s %s no new connections", leader, verb)
		r.troubled = true
		for _, rule := range rules {
			rule(r, []string{leader})
		}
		r.workFor(2 * writeBound)
		if len(voters) < 3 { // the others are no majority
			return
		}
		if r.leader() == leader {
			r.violate(convergence, "fault", "%s %s no new connections, and still leads", leader, verb)
		}
		r.expectWrite("while " + leader + " is behind a firewall")
		checkStatusDuringOutage(r)
		r.did("kept the leader %s behind a firewall", leader)
	}
}

// outgrowVoters gives each voter another limit. Whichever leads, writes must be refused when a majority
// has no more memory, and not before.
func outgrowVoters(r *run) {
	const (
		dir      = "/grown"
		noteSize = 60_000
		step     = 20 * noteSize // between the limits of two voters
	)
	r.settleVotes()
	r.must("mkdir", "-p", dir)
	voters := shuffled(r.random, r.voters())
	base := r.nameNode(r.leader()).Fitness.StateBytes
	for i, id := range voters {
		limit := base + int64(i+1)*step
		r.record("== the fault: %s has %d bytes for the namespace", id, limit)
		r.limitNamespace(id, limit)
	}
	limit := base + int64(len(voters)/2+1)*step
	r.must("admin", "transfer", pick(r.random, voters))
	r.workFor(noticed)

	note, err := client.NewAttributes(map[string]string{"note": strings.Repeat("x", noteSize)})
	r.check(err)
	for i := 0; err == nil && i < (len(voters)+1)*step/noteSize; i++ {
		err = r.library.MkdirWith(r.t.Context(), fmt.Sprint(dir, "/", i), client.MkdirOptions{Attributes: note})
	}
	size := r.nameNode(r.leader()).Fitness.StateBytes
	r.record("== the fault: the namespace takes %d bytes: %v", size, resultOf(err))
	if !errors.Is(err, client.ErrNoSpace) || size < limit-noteSize || size > limit+2*noteSize {
		r.violate(reports, "fault", "a majority of the voters has %d bytes for the namespace, which has grown to %d: %v", limit, size, resultOf(err))
	}
	r.expect(reports, "the status says that the namespace is full", func() bool {
		status := r.status()
		return status.Has(health.LimitReached) && status.State != health.Healthy
	})
	r.verify(r.cluster, durability, "with a full namespace", r.below(""))
	r.must("rm", "-r", "-f", "--permanent", dir)
	r.insist("write after deleting "+dir, r.writeWithDefaults)
	r.did("grown the namespace to %d bytes; the voters %v had more memory in this order", size, voters)
}

// limitNamespace restarts a server with so much memory for the namespace, until the cluster heals.
func (r *run) limitNamespace(id string, bytes int64) {
	r.simulator().LimitNamespace(id, bytes)
	r.undo = append(r.undo, func() {
		r.simulator().LimitNamespace(id, 0)
		r.restart(id)
	})
	r.restart(id)
	r.bed.WaitReady()
}

// nameNode returns what the status says of one that runs.
func (c *cluster) nameNode(id string) (node health.NameNode) {
	c.insist("see the NameNode of "+id, func() error {
		for _, node = range c.status().NameNodes {
			if node.ID == id && node.Fitness != nil {
				return nil
			}
		}
		return errors.New("it has not reported")
	})
	return node
}

// crashLoop kills a voter in each load of its namespace, as the kernel does when memory runs out, and
// starts it again, as systemd does. It never follows the log, so a spare must take its vote.
func crashLoop(r *run) {
	const replacedAfter, load = 5 * time.Minute, time.Minute
	if len(r.bed.Servers()) == r.wantedVoters {
		addServer(r)
	}
	r.settleVotes()
	victim := pick(r.random, r.voters())
	r.record("== the fault: %s dies in every load", victim)
	r.troubled = true
	r.simulator().SlowLoad(victim, load)
	defer r.simulator().SlowLoad(victim, 0)
	r.bed.Kill(victim)
	began := time.Now()
	loads := 0
	for ; slices.Contains(r.voters(), victim); loads++ {
		if time.Since(began) > replacedAfter+2*load {
			r.violate(convergence, "fault", "%s has died in %d loads, and has kept its vote for %s beside a spare", victim, loads, time.Since(began))
			return
		}
		r.bed.Start(victim)
		time.Sleep(5*time.Second + r.upTo(load/2))
		r.bed.Kill(victim)
		r.work(2)
		time.Sleep(2 * time.Second)
	}
	checkStatusDuringOutage(r)
	r.did("killed %s in %d loads, until a spare had its vote", victim, loads)
}

// damageSnapshot harms the leader's snapshots after its log was cut behind a voter that is off. That
// voter must catch up without an operator, and before the next snapshot is due.
func damageSnapshot(r *run) {
	const (
		trailing  = 10 // by default, it would take 10,240 entries to cut the log
		catchUp   = time.Minute
		installed = "Installed remote snapshot"
	)
	r.settleVotes()
	voters := shuffled(r.random, r.voters())
	leader, behind := voters[0], voters[1]
	restoreSettings := r.simulator().Configure(leader, fmt.Sprintf("snapshot-interval: 1h, snapshot-threshold: %d, trailing-logs: %[1]d", trailing))
	r.undo = append(r.undo, func() {
		restoreSettings()
		r.restart(leader)
	})
	r.restart(leader)
	r.bed.WaitReady()
	r.must("admin", "transfer", leader)
	r.record("== the fault hits %s; the leader is %s", behind, leader)
	r.bed.Kill(behind)
	r.work(10)
	for range 2 * trailing {
		expectChange(r)
	}
	node := r.nameNode(leader)
	r.insist("take a snapshot on "+leader, func() error {
		return errorOf(admin.New(r.library).Snapshot(r.t.Context(), node.URL, node.Fitness.Applied))
	})

	files, err := filepath.Glob(filepath.Join(r.metaDir(leader), "raft/snapshots/*/state.bin"))
	r.check(err)
	how := pick(r.random, []string{"corrupted", "truncated", "deleted"})
	for _, file := range files {
		r.record("== the fault has %s %s", how, file)
		info, err := os.Stat(file)
		r.check(err)
		switch how {
		case "corrupted":
			r.check(invertByte(file, info.Size()/2))
		case "truncated":
			r.check(os.Truncate(file, info.Size()/2))
		case "deleted":
			r.check(os.RemoveAll(filepath.Dir(file)))
		}
	}
	installs := strings.Count(r.bed.Log(behind), installed)
	r.bed.Start(behind)
	time.Sleep(catchUp)
	if got := r.nameNode(behind).Fitness.Applied; got < node.Fitness.Applied {
		r.abort(convergence, "the leader's snapshots were %s, and after %s, %s has applied %d of %d entries", how, catchUp, behind, got, node.Fitness.Applied)
	}
	if len(files) > 0 && r.leader() == leader && strings.Count(r.bed.Log(behind), installed) > installs {
		r.did("%s the snapshots of the leader %s, and %s has got a new one", how, leader, behind)
	}
}
