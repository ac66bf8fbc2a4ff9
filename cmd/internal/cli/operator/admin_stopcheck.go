package operator

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const probeTimeout = 3 * time.Second // of one DataNode, and of one name lookup

// stopVerdict is the result of 'dfs admin reboot-check': whether the named daemons can be stopped now.
// admin_claim.go explains the turn to reboot, which --claim takes, and the marks that record it.
type stopVerdict struct {
	Safe      bool     `json:"safe"`
	NameNodes []string `json:"namenodes"` // the IDs of those that are to stop
	DataNodes []string `json:"datanodes"` // likewise
	Reasons   []string `json:"reasons"`   // why it is not safe
	Warnings  []string `json:"warnings"`  // these do not make it unsafe
	Outage    bool     `json:"outage"`    // the cluster has too few machines, and that alone makes it unsafe

	ClaimedUntil time.Time `json:"claimed_until,omitzero"` // when the turn ends, unless the daemons restart earlier

	claiming, allowOutage bool // the flags
}

// adminUpgradeCheck is another name of reboot-check.
func adminUpgradeCheck(run *subcommand.Run) *cobra.Command {
	command := adminRebootCheck(run)
	command.Use = strings.Replace(command.Use, "reboot-check", "upgrade-check", 1)
	command.Short = "The earlier name of reboot-check"
	return command
}

func adminRebootCheck(run *subcommand.Run) *cobra.Command {
	var allowOutage, claim bool
	var period time.Duration
	command := &cobra.Command{
		Use:   "reboot-check [ID | HOST]...",
		Short: "Check whether this machine can be rebooted or stopped now",
		Long: `Check whether this machine can be stopped now: a majority of the NameNodes remains
and is fit to lead, every chunk that can be read now can still be read, and the
machine's encrypted directories can be unlocked again. It also fails in a cluster
that is too old for a rolling upgrade to this version, and says what to do.

Without arguments it checks the server of $` + arguments.ServerIDVariable + `, which the env file of a
server sets, or else all daemons with an address of this machine. Arguments name other
daemons or machines, which are taken to stop together.

A cluster of one or two servers is unavailable while any of them is down, so the check
never passes there. --allow-outage accepts that outage; every other reason still fails it.

With --claim, servers take turns: of several that ask at the same moment, one passes.
Its turn ends when it has started again, after --for, or with 'dfs admin server
maintenance NAME --end'. Meanwhile repair waits for it, and it may claim again. A claim
also fails while another server is in maintenance, and if writes would stop.

The exit code is 0 if that is safe or accepted, 1 if not, and 3 if no NameNode responds.`,
		Example: "  dfs admin reboot-check --claim && systemctl reboot\n  dfs admin reboot-check host2\n  dfs admin reboot-check --allow-outage",
	}
	command.Flags().BoolVar(&allowOutage, "allow-outage", false, "accept the outage of a cluster that has only one or two NameNodes")
	command.Flags().BoolVar(&claim, "claim", false, "take the turn to stop, so that the claims of other servers fail meanwhile")
	command.Flags().DurationVar(&period, "for", defaultTurn, "how long the turn lasts if the server does not stop; from 1m to 7d")
	command.RunE = operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
		validPeriod := period >= time.Minute && period <= dfs.MaxMaintenance
		if command.Flags().Changed("for") && (!claim || !validPeriod) {
			return arguments.Errorf("--for needs --claim, and a time from 1m to 7d")
		}
		status, err := subcommand.SettledStatus(ctx, c)
		if err != nil {
			return err
		}
		verdict, err := chooseDaemons(ctx, &status, args)
		if err != nil {
			return err
		}
		verdict.claiming = claim
		verdict.allowOutage = allowOutage
		if err := verdict.check(ctx, c, &status); err != nil {
			return err
		}
		if claim && verdict.passes() {
			if err := verdict.claim(ctx, run, c, &status, period); err != nil {
				return err
			}
		}
		return verdict.print(run)
	}, subcommand.Unannounced)
	return command
}

// chooseDaemons returns a verdict that so far only lists the daemons that are to stop. They are those with the IDs or
// hosts in names, or else those of this server's env file, or else those with an address of this machine.
func chooseDaemons(ctx context.Context, status *health.Status, names []string) (*stopVerdict, error) {
	v := &stopVerdict{NameNodes: []string{}, DataNodes: []string{}, Reasons: []string{}, Warnings: []string{}}
	ownIDs := arguments.SplitList(arguments.EnvOr(arguments.ServerIDVariable, ""))
	switch {
	case len(names) > 0:
		for _, name := range names {
			// Try the name as an ID first: a server's ID is its host name, and other daemons may share that host.
			found := v.addDaemons(status, func(id, _ string) bool { return id == name })
			if !found {
				found = v.addDaemons(status, func(_, host string) bool { return strings.EqualFold(host, name) })
			}
			if !found {
				return nil, arguments.Errorf("the cluster has no daemon or host %q; 'dfs status' lists them", name)
			}
		}
	case len(ownIDs) > 0:
		found := v.addDaemons(status, func(id, _ string) bool { return slices.Contains(ownIDs, id) })
		if !found {
			return nil, arguments.Errorf("the cluster has no daemon of $%s, %q; name an ID or a host", arguments.ServerIDVariable, ownIDs)
		}
	default:
		found := v.addDaemons(status, func(_, host string) bool { return isThisMachine(ctx, host) })
		if !found {
			return nil, arguments.Errorf("no daemon of the cluster has an address of this machine; name an ID or a host")
		}
	}
	slices.Sort(v.NameNodes)
	slices.Sort(v.DataNodes)
	v.NameNodes, v.DataNodes = slices.Compact(v.NameNodes), slices.Compact(v.DataNodes)
	return v, nil
}

// addDaemons adds the daemons that match to those that are to stop, and tells whether there were any.
func (v *stopVerdict) addDaemons(status *health.Status, matches func(id, host string) bool) (found bool) {
	for _, n := range status.NameNodes {
		if matches(n.ID, dfs.HostOf(n.URL)) {
			v.NameNodes = append(v.NameNodes, n.ID)
			found = true
		}
	}
	for _, n := range status.DataNodes {
		if matches(n.ID, dfs.HostOf(n.URL)) {
			v.DataNodes = append(v.DataNodes, n.ID)
			found = true
		}
	}
	return found
}

func isThisMachine(ctx context.Context, host string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	ips, _ := net.DefaultResolver.LookupIP(ctx, "ip", host) // a name that does not resolve counts as another machine
	own, _ := net.InterfaceAddrs()                          // if this fails, only loopback addresses match
	return slices.ContainsFunc(ips, func(ip net.IP) bool {
		return ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
			network, ok := a.(*net.IPNet)
			return ok && network.IP.Equal(ip)
		})
	})
}

// refuse adds a reason that --allow-outage does not accept.
func (v *stopVerdict) refuse(reason string) {
	v.Reasons = append(v.Reasons, reason)
	v.Outage = false
}

// passes tells whether the daemons may stop: either that is safe, or --allow-outage accepts the outage.
func (v *stopVerdict) passes() bool {
	outageAccepted := v.Outage && v.allowOutage
	return len(v.Reasons) == 0 || outageAccepted
}

// who lists the daemons that are to stop, for a message. An ID that a NameNode and a DataNode share appears once.
func (v *stopVerdict) who() string {
	ids := slices.Concat(v.NameNodes, v.DataNodes)
	slices.Sort(ids)
	return strings.Join(slices.Compact(ids), ", ")
}

// check recomputes the reasons and warnings from a status. It checks the quorum, the keys of encrypted
// directories, the versions, the turns of other servers, and last the chunks.
func (v *stopVerdict) check(ctx context.Context, c *admin.Client, status *health.Status) error {
	v.Reasons = []string{}
	v.Warnings = []string{}
	obstacle, tooFewMembers := status.QuorumWithout(v.NameNodes)
	if obstacle != "" {
		v.Reasons = append(v.Reasons, obstacle)
	}
	v.Outage = tooFewMembers
	if obstacle := status.LockedOutByReboot(v.NameNodes, v.DataNodes); obstacle != "" {
		v.refuse(obstacle)
	}
	if obstacle := belowFloor(status); obstacle != "" {
		v.refuse("a rolling upgrade is not possible: " + obstacle) // the Ansible role stops waiting at these words
		return nil
	}
	others := v.markedOthers(status) // those that have the turn to reboot, or are in maintenance
	if v.claiming && len(others) > 0 {
		v.giveWay(others)
		return nil
	}
	for _, n := range others {
		if n.State == admin.StateUp {
			v.Warnings = append(v.Warnings, describeMark(n)+", so it may stop at any moment; --claim waits for that")
		}
	}
	if status.Leader == "" || len(v.DataNodes) == 0 { // the chunks cannot be checked, or need not be
		return nil
	}
	return v.checkChunks(ctx, c, status)
}

// belowFloor says why the cluster is too old for a rolling upgrade to this version, and what to do instead. It
// returns "" if a rolling upgrade is possible. The floor is the oldest version, and the lowest feature level, that
// this version works with.
func belowFloor(status *health.Status) string {
	var old []string
	note := func(id, version string) {
		if dfs.BelowFloor(version) {
			old = append(old, id+" runs "+version)
		}
	}
	for _, n := range status.NameNodes {
		note(n.ID, n.Version)
	}
	for _, n := range status.DataNodes {
		if n.State != admin.StateDown || n.Refused { // Refused: it runs, but the leader ignores it
			note(n.ID, n.Version)
		}
	}
	slices.Sort(old)
	tooOld := fmt.Sprintf("version %s works only with %s or later, and %s", dfs.Version, dfs.FloorVersion, strings.Join(slices.Compact(old), ", "))
	levelSuffices := status.Level >= dfs.FloorLevel
	switch {
	case len(old) > 0 && levelSuffices:
		return tooOld + ": upgrade and restart those first, without this check"
	case len(old) > 0:
		return tooOld + ": take a backup, stop all daemons, and start them with the new version, as docs/runbooks/upgrade.md describes"
	case !levelSuffices && status.Leader != "": // without a leader, the level may be stale
		return fmt.Sprintf("the cluster is at feature level %d, and version %s needs %d: run 'dfs admin upgrade finalize' first", status.Level, dfs.Version, dfs.FloorLevel)
	}
	return ""
}

// checkChunks adds a reason if some chunks could not be read while the DataNodes are stopped. It also notes if too
// few writable DataNodes would remain.
func (v *stopVerdict) checkChunks(ctx context.Context, c *admin.Client, status *health.Status) error {
	others := slices.DeleteFunc(slices.Clone(status.DataNodes), func(n health.DataNode) bool {
		return slices.Contains(v.DataNodes, n.ID) || n.State == admin.StateDown
	})
	unreliable := unresponsive(ctx, c, others)
	writable := 0
	for _, n := range others {
		if n.Writable && n.Service == admin.InService && !slices.Contains(unreliable, n.ID) {
			writable++
		}
	}
	if writable < dfs.MinReplicas(dfs.DefaultReplication) {
		v.noteWritesFail(status)
	}
	// A DataNode that has not confirmed its replicas since a restore or a recovery counts for writes, not for reads.
	for _, n := range others {
		if n.Unreported && !slices.Contains(unreliable, n.ID) {
			unreliable = append(unreliable, n.ID)
		}
	}
	unreadable, err := c.UnreadableWithout(ctx, v.DataNodes, unreliable)
	switch {
	case dfs.Unanswered(err):
		return subcommand.NoResponse(err)
	case unreadable > 0: // unlike refuse, this keeps Outage: an accepted outage includes chunks that cannot be read
		v.Reasons = append(v.Reasons, chunks(unreadable)+" could not be read from the other DataNodes")
	}
	return err
}

// noteWritesFail records that writes would fail during the stop: as a warning, or with --claim as a reason to
// refuse. --allow-outage accepts that reason only if the other DataNodes would be too few even if all were
// healthy.
func (v *stopVerdict) noteWritesFail(status *health.Status) {
	const text = "fewer than two writable DataNodes would remain, so writes would fail meanwhile"
	if !v.claiming {
		v.Warnings = append(v.Warnings, text)
		return
	}
	if len(v.Reasons) == 0 { // else an earlier reason has decided Outage
		remaining := len(status.DataNodes) - len(v.DataNodes)
		v.Outage = remaining < dfs.MinReplicas(dfs.DefaultReplication)
	}
	v.Reasons = append(v.Reasons, text)
}

// unresponsive returns the IDs of the DataNodes that fail a probe, are suspect, or are still loading their disks.
// It probes them directly, because the leader takes seconds to notice that one has stopped.
func unresponsive(ctx context.Context, c *admin.Client, nodes []health.DataNode) (ids []string) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	failures := make([]error, len(nodes))
	var probes sync.WaitGroup
	for i, n := range nodes {
		probes.Go(func() { failures[i] = c.CheckDataNode(ctx, n.URL) })
	}
	probes.Wait()
	for i, n := range nodes {
		loading := n.Reason == "reading"
		if failures[i] != nil || n.State == admin.StateSuspect || loading {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// print sets Safe and prints the verdict. It returns ErrReported if the daemons must not stop.
func (v *stopVerdict) print(run *subcommand.Run) error {
	v.Safe = len(v.Reasons) == 0
	for _, warning := range v.Warnings {
		run.Notice("warning: " + warning)
	}
	who := v.who()
	if v.Safe {
		return run.Show(v, "%s can be stopped now", who)
	}
	why := strings.Join(v.Reasons, "; ")
	if v.passes() {
		return run.Show(v, "%s can be stopped, with an outage until it is back: %s", who, why)
	}
	if v.Outage {
		why += "; waiting does not help: add machines, or accept an outage with --allow-outage"
	}
	if err := run.Show(v, "%s cannot be stopped now: %s", who, why); err != nil {
		return err
	}
	return subcommand.ErrReported
}
