package cli

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/server"
	"github.com/dfs-go/dfs-go/server/doctor"
	"github.com/dfs-go/dfs-go/server/roles/settings"
)

// installedConfigs matches the config files of separate daemons, where the OS package installs them.
const installedConfigs = "/etc/dfs/*.yaml"

func (a *app) doctor() *cobra.Command {
	command := &cobra.Command{
		Use:   "doctor [CONFIG...]",
		Short: "Check this machine and the cluster, before and after a start",
		Long: `Check what the daemons of the config files need on this machine: settings, secret file,
ports, disks (mounted, writable, free space, fsync), the open file limit, and DNS.
The default is ` + installedConfigs + `; on a machine with 'dfs server' it is that server,
with its config file and all its disks.
If the cluster responds, also check that this machine reaches every daemon, and
clocks, leadership, versions, snapshots, backups, and each address that the servers share.
Each finding says what to do. Nothing is changed. Run it as the user of the daemons.

The exit code is 0 if no check failed, even with warnings; 1 if one failed; and 3 if
there is no daemon, directory or cluster to check.`,
		Example: "  dfs doctor\n  dfs doctor /etc/dfs/datanode.yaml\n  dfs doctor --dir /disk1/dfs --dir /disk2/dfs",
	}
	dirs := command.Flags().StringArray("dir", nil, "also check the directory `DIR`, which need not exist yet")
	command.RunE = func(command *cobra.Command, files []string) error {
		ctx := command.Context()
		exam := doctor.Exam{Dirs: *dirs}
		serverDir := server.LocalDir()
		switch {
		case len(files) > 0: // check just those
		case serverDir != "": // this machine runs 'dfs server', which does not use installedConfigs
			exam.Daemons = a.daemonsOf(serverDir, "")
		default:
			files, _ = filepath.Glob(installedConfigs) // fails only for a malformed pattern
		}
		for _, file := range files {
			exam.Daemons = append(exam.Daemons, a.daemonsOf("", file)...)
		}
		note := a.examineCluster(ctx, &exam)
		if exam.Status == nil && len(exam.Daemons)+len(exam.Dirs) == 0 { // there is nothing to check
			if dfs.Unanswered(exam.NoStatus) {
				return subcommand.NoResponse(fmt.Errorf("there is no config file in %s, and no cluster responds; name a file or a --dir: %w", filepath.Dir(installedConfigs), exam.NoStatus))
			}
			return exam.NoStatus
		}
		findings := doctor.Run(ctx, exam)
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := a.printFindings(findings, note); err != nil {
			return err
		}
		if !doctor.Passed(findings) {
			return subcommand.ErrReported
		}
		return nil
	}
	return command
}

// daemonsOf returns the daemons to check: those of the server in serverDir, or those of a config file. The other
// argument is "". If the configuration cannot be read, it returns one daemon whose check fails with that error.
func (a *app) daemonsOf(serverDir, file string) (daemons []doctor.Daemon) {
	described, err := a.describe(serverDir, file)
	if err != nil {
		return []doctor.Daemon{{Name: "the daemon of " + cmp.Or(file, serverDir), Check: func() error { return err }}}
	}
	for _, d := range described {
		// Only a server's gateway has a URL. It follows the server's DataNode in the list, and goes by that one's ID.
		if d.Role == settings.Gateway && d.URL != "" {
			dataNode := daemons[len(daemons)-1]
			daemons = append(daemons, doctor.Daemon{
				Name: "gateway", ID: dataNode.ID, Listen: d.Listen, SecretFile: d.SecretFile, Check: d.Check,
			})
			continue
		}
		daemons = append(daemons, doctor.Daemon{
			Name: strings.TrimSpace(string(d.Role) + " " + d.ID), ID: d.ID, Listen: d.Listen,
			Addresses: slices.Concat(d.NameNodes, []string{d.URL, d.RaftAddr}),
			Dirs:      d.Dirs, Reserve: d.Reserve, SecretFile: d.SecretFile, Check: d.Check,
		})
	}
	return daemons
}

// examineCluster stores the status of the cluster in exam, or the reason why there is none. It returns the lines
// that subcommand.AdminNote adds to the advice in that status, to be printed after the findings.
func (a *app) examineCluster(ctx context.Context, exam *doctor.Exam) (note []string) {
	c, err := a.Client(subcommand.Unannounced)
	if err != nil {
		exam.NoStatus = err
		return nil
	}
	defer c.Close()
	// A NameNode reuses a status for a moment, so the status may be a little older than the request.
	exam.Asked = time.Now().Add(-time.Second)
	status, err := subcommand.SettledStatus(ctx, admin.New(c))
	exam.Answered = time.Now()
	exam.NoStatus = err
	if err == nil {
		exam.Status = &status
	}
	// The doctor needs the cluster's CA to check the certificates at the addresses that the servers share.
	if len(status.Addresses) > 0 && status.Leader != "" {
		security, _ := admin.New(c).Security(ctx) // without the admin grant, the issuer of certificates is not checked
		exam.CA = security.CA
	}
	return subcommand.AdminNote(ctx, admin.New(c), status.Advice)
}

func (a *app) printFindings(findings []doctor.Finding, note []string) error {
	if a.JSON {
		return a.PrintJSON(map[string]any{"passed": doctor.Passed(findings), "findings": findings})
	}
	var lines []string
	counts := make(map[doctor.Result]int)
	for _, f := range findings {
		counts[f.Result]++
		result := string(f.Result)
		if f.Result != doctor.OK {
			result = strings.ToUpper(result)
		}
		lines = append(lines, fmt.Sprintf("%-7s  %-10s  %s", result, f.Check, f.Message))
		for _, advice := range f.Advice {
			lines = append(lines, fmt.Sprintf("%21s> %s", "", advice)) // indented to the column of the message
		}
	}
	lines = append(lines, note...)
	totals := fmt.Sprintf("Failed: %d. Warnings: %d. Good: %d.",
		counts[doctor.Failed], counts[doctor.Warning], counts[doctor.OK])
	return a.PrintLines(append(lines, "", totals))
}
