package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/client/removal"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
)

func adminServer(run *subcommand.Run) *cobra.Command {
	return subcommand.Family("server", "List, maintain and remove servers", serverList(run), serverMaintenance(run), serverRemove(run))
}

// serverRow is a server, as JSON.
type serverRow struct {
	Name         string               `json:"name"`
	Address      string               `json:"address"`
	Rack         string               `json:"rack,omitempty"`
	State        string               `json:"state"`              // of its DataNode; "" if it has none
	Vote         string               `json:"vote"`               // leader, voter, nonvoter or none
	NameNode     string               `json:"namenode,omitempty"` // its ID
	Dir          string               `json:"dir,omitempty"`
	Disks        []health.Disk        `json:"disks"`
	Gateways     []health.Gateway     `json:"gateways"`
	Certificates []health.Certificate `json:"certificates"`
	Version      string               `json:"version"`
	Problems     []string             `json:"problems"` // sentences

	MaintenanceUntil time.Time `json:"maintenance_until,omitzero"`
}

func serverList(run *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:   "ls",
		Short: "List the servers",
		Long: `List the servers, rack by rack, with their address, state, vote, disks, gateways, the day on which
their first certificate expires, and their version. Problems follow below the table.

Only the leader knows disks, gateways and certificates. The command needs the metrics grant.`,
		Example: "  dfs admin server ls\n  dfs admin server ls --json | jq -r '.servers[].gateways[].url'",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			status, err := subcommand.SettledStatus(ctx, c)
			if err != nil {
				return err
			}
			if err := removal.CheckServers(&status); err != nil {
				return err
			}
			if status.Leader == "" {
				run.Notice("there is no leader, so this list may be stale, and is incomplete")
			}
			rows := []serverRow{}
			for _, s := range status.ServersByRack() {
				rows = append(rows, describeServer(&s))
			}
			if run.JSON {
				return run.PrintJSON(map[string][]serverRow{"servers": rows})
			}
			return printServers(run, rows)
		}, subcommand.Unannounced),
	}
}

// describeServer makes the row of a server, with a sentence for each of its problems. The lists in the row are copies,
// and never nil, so that JSON shows an empty one as [].
func describeServer(s *health.ServerStatus) serverRow {
	row := serverRow{
		Name: s.Name, Address: s.Host, Rack: s.Rack(), Vote: "none", Dir: s.Report.Dir, Disks: []health.Disk{}, Problems: []string{},
		Gateways: append([]health.Gateway{}, s.Report.Gateways...), Certificates: append([]health.Certificate{}, s.Report.Certificates...),
	}
	if n := s.NameNode; n != nil {
		row.Vote, row.NameNode, row.Version = n.Role, n.ID, n.Version
	}
	if n := s.DataNode; n != nil {
		row.State = n.State
		row.Disks = append(row.Disks, n.Disks...)
		row.MaintenanceUntil = n.MaintenanceUntil
		if n.Version != "" {
			row.Version = n.Version
		}
	}
	problem := func(format string, args ...any) {
		row.Problems = append(row.Problems, s.Name+fmt.Sprintf(format, args...))
	}
	if !row.MaintenanceUntil.IsZero() {
		problem(" is in maintenance until %s", display.Time(row.MaintenanceUntil))
	}
	if row.State == admin.StateDown {
		for i := range row.Gateways { // these are from its last report
			row.Gateways[i].Problem = "the server is down"
		}
		problem(" is down: start it, or remove it with 'dfs admin server remove %s'", s.Name)
		return row
	}
	if s.NameNode != nil && !s.NameNode.Reachable {
		problem(": its NameNode does not respond: %s", s.NameNode.Problem)
	}
	for _, d := range row.Disks {
		if d.Reason != "" {
			problem(": the disk %s takes no chunks (%s)", d.Dir, d.Reason)
		}
	}
	for _, g := range row.Gateways {
		if g.Problem != "" {
			problem(": %s does not serve: %s", g.Protocol, g.Problem)
		}
	}
	return row
}

func printServers(run *subcommand.Run, rows []serverRow) error {
	t := display.NewTable(run.Stdout)
	header := []any{"NAME", "ADDRESS", "STATE", "VOTE", "DISKS", "FREE", "GATEWAYS", "CERTIFICATES", "VERSION"}
	if slices.ContainsFunc(rows, func(row serverRow) bool { return row.Rack != "" }) {
		header = append(header, "RACK")
	}
	t.Row(header...)
	var problems []string
	for _, row := range rows {
		disks, free := disksCells(row.Disks)
		cells := []any{row.Name, row.Address, row.State, row.Vote, disks, free, gatewaysCell(row.Gateways), certificatesCell(row.Certificates), row.Version, row.Rack}
		t.Row(cells[:len(header)]...) // drops the rack if no server has one
		problems = append(problems, row.Problems...)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	return run.PrintLines(problems)
}

// disksCells returns the cells DISKS, like "3", or "2/3" if only two take chunks, and FREE. Disks that share a file
// system count its free space once.
func disksCells(disks []health.Disk) (count, free string) {
	if len(disks) == 0 {
		return "", ""
	}
	var writable int
	var bytes int64
	counted := make(map[string]bool) // file systems
	for _, d := range disks {
		if d.Reason != "" { // it takes no chunks
			continue
		}
		writable++
		if d.FileSystem == "" || !counted[d.FileSystem] {
			bytes += d.Free
		}
		counted[d.FileSystem] = true
	}
	if writable < len(disks) {
		return fmt.Sprintf("%d/%d", writable, len(disks)), health.Size(bytes)
	}
	return fmt.Sprint(writable), health.Size(bytes)
}

func gatewaysCell(gateways []health.Gateway) string {
	var names []string
	for _, g := range gateways {
		if g.Problem != "" {
			g.Protocol += "(down)"
		}
		names = append(names, g.Protocol)
	}
	return strings.Join(names, ",")
}

// certificatesCell describes the certificate that expires first.
func certificatesCell(certificates []health.Certificate) string {
	if len(certificates) == 0 {
		return ""
	}
	first := slices.MinFunc(certificates, func(a, b health.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	switch day := first.NotAfter.Format(time.DateOnly); {
	case first.NotAfter.Before(time.Now()):
		return "expired " + day
	case first.Managed: // issued by the cluster itself
		return "managed, until " + day
	default: // provided by the operator
		return "own, until " + day
	}
}
