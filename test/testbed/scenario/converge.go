package scenario

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
)

// heal ends all faults that can be undone.
func (c *cluster) heal() {
	for _, undo := range slices.Backward(c.undo) {
		undo()
	}
	c.undo = nil
	c.bed.Start()
}

// settle ends the faults, and follows the advice of the status until the cluster is healthy with all its servers.
func (c *cluster) settle() { c.converge("by the advice of the status", c.followAdvice) }

// settleAlone is settle without an operator.
func (c *cluster) settleAlone() {
	c.converge("without an operator", func(*health.Status, time.Duration) {})
}

func (c *cluster) converge(how string, operator func(_ *health.Status, waited time.Duration)) {
	c.heal()
	began := time.Now()
	err := eventually(c.Timeout, func() error {
		c.bed.Start() // as systemd does with a server that has exited
		var status health.Status
		if err := c.report(&status, "status"); err != nil {
			return err
		}
		operator(&status, time.Since(began))
		return c.converged(&status)
	})
	if err != nil {
		c.abort(convergence, "the cluster does not converge %s: %v", how, err)
	}
	c.bed.WaitReady()
	c.troubled = false
	c.startMounts()
}

// converged lets a lone server be at risk for being alone.
func (c *cluster) converged(status *health.Status) error {
	servers := len(c.bed.Servers())
	troubles := filter(status.Findings, func(f health.Finding) bool {
		wantsMoreServers := f.Cause == health.FewDataNodes || f.Cause == health.RepairStuck
		return f.State != health.Healthy && (servers > 1 || !wantsMoreServers)
	})
	if len(troubles) > 0 || status.State != health.Healthy && servers > 1 {
		return fmt.Errorf("the status is %s: %v", status.State, troubles)
	}
	voters := filter(status.NameNodes, func(n health.NameNode) bool { return n.Role != admin.RoleNonvoter })
	up := filter(status.DataNodes, func(n health.DataNode) bool { return n.State == "up" })
	if len(voters) != min(c.wantedVoters, servers) || len(up) != servers {
		return fmt.Errorf("%d servers have %d voters instead of %d, and %d live DataNodes", servers, len(voters), c.wantedVoters, len(up))
	}
	if output, err := c.operate("fsck"); err != nil && servers > 1 { // the status may be of an earlier survey
		return fmt.Errorf("the status is healthy, but fsck says %s: %w", output, err)
	}
	return nil
}

var (
	removalAdvice = regexp.MustCompile("`dfs (admin (?:server remove|remove|forget) (s[0-9]+))`")
	restartAdvice = regexp.MustCompile("`systemctl restart dfs`")
)

// followAdvice runs the commands that the status prints, where their conditions hold. The faults
// have ended, so every clock is right, and every disk that a server still has is mounted.
func (c *cluster) followAdvice(status *health.Status, waited time.Duration) {
	run := func(command string) {
		_, err := c.operate(strings.Fields(command)...)
		c.record("operator: as the status advises, dfs %s: %v", command, resultOf(err))
	}
	for _, finding := range status.Findings {
		advice := strings.Join(finding.Advice, " ")
		for _, match := range removalAdvice.FindAllStringSubmatch(advice, -1) {
			if !slices.Contains(c.bed.Servers(), match[2]) {
				run(match[1])
			}
		}
		if finding.State != health.AtRisk {
			continue
		}
		if strings.Contains(advice, "`dfs admin backup FILE`") {
			c.backUp()
		}
		if waited < c.DownAfter {
			continue // the finding may be of the fault that has just ended
		}
		if strings.Contains(advice, "`dfs admin accept-clock`") {
			run("admin accept-clock")
		}
		if finding.Cause == health.DiskBroken && restartAdvice.MatchString(advice) {
			c.restart(finding.Subject)
			c.bed.WaitReady()
		}
	}
}

// leader waits until a running server leads.
func (c *cluster) leader() (id string) {
	c.insist("find the leader", func() error {
		group, err := admin.New(c.library).Leader(c.t.Context())
		if err != nil || group.Leader == nil {
			return fmt.Errorf("there is none: %w", err)
		}
		id = group.Leader.ID
		return nil
	})
	return id
}

// checkTime writes a file. A date in the past would let a lifecycle rule expire it early.
func checkTime(r *run) {
	const name, tolerance = "/users/now", 2 * time.Minute
	limit := tolerance
	if len(r.bed.Servers()) == 1 {
		limit += time.Hour // a lone NameNode has to believe a small jump
	}
	var dated time.Time
	r.insist("write "+name, func() error {
		if err := cliProtocol.put(r.as(root), name, ""); err != nil {
			return err
		}
		entry, err := r.library.Stat(r.t.Context(), name)
		dated = entry.MTime
		return err
	})
	if off := time.Until(dated); off < -tolerance || off > limit {
		r.violate(durability, "operator", "a new file is dated %s, which is off by %s", dated, off)
	}
	r.insist("delete "+name, func() error { return r.erase(name) })
}
