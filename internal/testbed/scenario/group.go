package scenario

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
)

// groupFaults leave every server running, and make some voters unfit to lead.
var groupFaults = []row{
	{"leave voters too little memory, then reboot", shrinkVoters, several | simulated},
	{"cut the link between two followers, then reboot", cutFollowers, several},
}

const (
	// failover is how long writes may stop when the leader changes.
	failover = 10 * time.Second
	// noticed is how long the members take to notice a cut link, and the leader to hear of it.
	noticed = 10 * time.Second
)

// shrinkVoters restarts all voters but one, or fewer, with less memory than the namespace takes.
func shrinkVoters(r *run) {
	r.settle()
	voters := r.voters()
	for _, id := range sample(r.random, voters, 1+r.random.IntN(len(voters)-1)) {
		r.note("== the fault: %s has too little memory", id)
		r.simulator().LimitNamespace(id, 1)
		r.undo = append(r.undo, func() {
			r.simulator().LimitNamespace(id, 0)
			r.restart(id)
		})
		r.restart(id)
		r.bed.WaitReady()
		r.expectWrite("after " + id + " has returned with too little memory")
	}
	rebootWhatMayStop(r)
}

func cutFollowers(r *run) {
	r.settle()
	leader := r.leader()
	pair := sample(r.random, filter(r.voters(), func(id string) bool { return id != leader }), 2)
	if len(pair) < 2 {
		return
	}
	r.note("== the fault cuts the link between %v; the leader is %s", pair, leader)
	r.troubled = true
	r.bed.Cut(pair[0], pair[1])
	r.undo = append(r.undo, func() { r.bed.Heal(pair[0], pair[1]) })
	rebootWhatMayStop(r)
}

// rebootWhatMayStop reboots each server that gets the turn.
func rebootWhatMayStop(r *run) {
	for _, id := range shuffled(r.random, r.bed.Servers()) {
		r.workFor(noticed)
		_, refusal := r.operate("admin", "reboot-check", "--claim", id)
		r.note("operator: claim the reboot of %s: %v", id, outcome(refusal))
		if refusal != nil {
			continue
		}
		pick(r.random, []func(...string){r.bed.Stop, r.bed.Kill})(id) // after a kill, any voter may be elected
		r.expectWritesWithout(id)
		r.bed.Start(id)
		r.bed.WaitReady()
		r.must("admin", "server", "maintenance", id, "--end")
	}
	r.heal()
}

// expectWritesWithout holds reboot-check to its word: the cluster takes a write while the server is
// gone, whichever voter then leads.
func (c *cluster) expectWritesWithout(gone string) {
	c.expectWrite("during the allowed reboot of " + gone)
	for _, id := range slices.DeleteFunc(c.voters(), func(id string) bool { return id == gone }) {
		ctx, cancel := context.WithTimeout(c.t.Context(), 3*time.Second)
		c.note("operator: transfer the leadership to %s: %v", id, outcome(admin.New(c.library).Transfer(ctx, id)))
		cancel()
		c.expectWrite("during the allowed reboot of " + gone + ", after a transfer to " + id)
	}
}

// expectWrite makes one attempt, which the client repeats only for errors that it takes to pass.
func (c *cluster) expectWrite(when string) {
	const name = "/written-meanwhile"
	ctx, cancel := context.WithTimeout(c.t.Context(), failover)
	defer cancel()
	if _, stderr, err := c.bed.Command("", "put", "-q", "-", name)(ctx, "content"); err != nil {
		c.abort(reports, "the cluster takes no write %s: %v: %s", when, err, strings.TrimSpace(stderr))
	}
	c.insist("delete "+name, func() error { return c.erase(name) })
}
