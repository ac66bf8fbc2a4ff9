package files

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	policyPoll         = 500 * time.Millisecond // the least time between two polls of 'policy wait'
	policyNoticeEvery  = 5 * time.Second        // between two progress notices of 'policy wait'
	policyBlockedPolls = 3                      // polls in a row that find only blocked bytes, before 'policy wait' gives up
	weakerHelp         = "also lower the replication of files that have a higher one"
)

func policyCommand(r *subcommand.Run) *cobra.Command {
	return subcommand.Family("policy", "Choose replicas, erasure coding, compression and dedup for directories", policySetCommand(r), policyShowCommand(r), policyWaitCommand(r), policyRmCommand(r))
}

func policySetCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "set DIR",
		Short: "Set the storage policy of a directory",
		Long: `Set the storage policy of a directory and its subdirectories. Settings that you do not
give stay as they are. Compression and dedup apply to what is written afterwards.

The redundancy also applies to existing files, and to those that are moved or copied here.
A file keeps a number of replicas that was chosen for it with setrep or --replication.

With the erasure code K+M, files survive the loss of M DataNodes and take (K+M)/K times
their size. With fewer than K+M DataNodes, the cluster keeps M and lowers K, which takes
more space: 4+2 is stored as 2+2 on four DataNodes. Files are written as M+1 replicas
and coded in the background. If this command is interrupted, run it again.

With 'dfs admin config set shards-per-server 2', three servers with several disks store
4+2, and survive any one server or any two disks.`,
		Example: `  dfs policy set /archive --redundancy 4+2
  dfs policy set /s3/photos --redundancy 2+1 --allow-weaker --encode-after 1h
  dfs policy set /backups --compression zstd --dedup on`,
		Args: cobra.ExactArgs(1),
	}
	f := command.Flags()
	f.String(client.SettingRedundancy, "", "`N` replicas, or the erasure code K+M with K from 2 to 8 and M from 1 to 3")
	f.Var(new(arguments.Duration), client.SettingEncodeAfter, "how long a file must be unchanged before it is coded (unless a directory sets it: 24h, or less when space is short)")
	f.String(client.SettingCompression, "", "`zstd` or off")
	f.String(client.SettingDedup, "", "`on` or off: whether files below the directory share equal chunks")
	weaker := f.Bool("allow-weaker", false, weakerHelp)
	command.RunE = func(command *cobra.Command, args []string) error {
		change := client.PolicyChange{Set: make(map[string]string), AllowWeaker: *weaker}
		for _, name := range dfs.SettingNames() {
			if f.Changed(name) {
				change.Set[name] = f.Lookup(name).Value.String()
			}
		}
		if len(change.Set) == 0 {
			return arguments.Errorf("give a setting: --%s", strings.Join(dfs.SettingNames(), " or --"))
		}
		if _, err := dfs.NewStoragePolicy(change.Set); err != nil {
			return arguments.Errorf("%s", err)
		}
		return changePolicy(r, change)(command, args)
	}
	return command
}

func policyRmCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "rm DIR",
		Short:   "Let a directory inherit its storage policy again",
		Long:    "Remove the storage policy of a directory, which then inherits that of its parent. Its files\nget the inherited replication if that is higher, and with --allow-weaker also if it is lower.",
		Example: `  dfs policy rm /archive`,
		Args:    cobra.ExactArgs(1),
	}
	weaker := command.Flags().Bool("allow-weaker", false, weakerHelp)
	command.RunE = func(command *cobra.Command, args []string) error {
		return changePolicy(r, client.PolicyChange{Inherit: true, AllowWeaker: *weaker})(command, args)
	}
	return command
}

func changePolicy(r *subcommand.Run, change client.PolicyChange) func(*cobra.Command, []string) error {
	return r.With(func(ctx context.Context, c *client.Client, args []string) error {
		return eachPath(ctx, r, c, args, func(path dfs.Path) error {
			current := func() (any, error) {
				policy, err := c.Policy(ctx, path.String())
				return policy.Settings, err
			}
			var policy client.Policy
			changed, err := r.Changes(current, func() (err error) {
				policy, err = c.SetPolicy(ctx, path.String(), change)
				return err
			})
			switch {
			case err != nil:
				return err
			case r.JSON:
				return r.PrintJSON(subcommand.WithChanged(policy, changed))
			}
			if err := printPolicy(r, policy); err != nil {
				return err
			}
			if change.Set[client.SettingRedundancy] != "" { // the user is choosing a redundancy, so show alternatives
				return printChoices(r, policy)
			}
			return nil
		})
	})
}

// withPolicy returns the RunE of a subcommand that calls get for each path, and prints the resulting policy.
func withPolicy(r *subcommand.Run, get func(context.Context, *client.Client, string) (client.Policy, error)) func(*cobra.Command, []string) error {
	return r.With(func(ctx context.Context, c *client.Client, args []string) error {
		return eachPath(ctx, r, c, args, func(path dfs.Path) error {
			policy, err := get(ctx, c, path.String())
			if err != nil {
				return err
			}
			return printPolicy(r, policy)
		})
	})
}

func policyShowCommand(r *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:     "show PATH",
		Short:   "Show the storage policy at a path, and what is still to be converted",
		Example: `  dfs policy show /archive`,
		Args:    cobra.ExactArgs(1),
		RunE: withPolicy(r, func(ctx context.Context, c *client.Client, path string) (client.Policy, error) {
			return c.Policy(ctx, path)
		}),
	}
}

func policyWaitCommand(r *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:     "wait DIR",
		Short:   "Wait until the files of a directory are stored as their policy says",
		Long:    "Wait until the files below a directory are stored as their policy says, except those that\nare too young to be coded. If some cannot be converted, print the reason and exit 1.",
		Example: `  dfs policy wait /archive`,
		Args:    cobra.ExactArgs(1),
		RunE: withPolicy(r, func(ctx context.Context, c *client.Client, path string) (client.Policy, error) {
			return waitForPolicy(ctx, r, c, path)
		}),
	}
}

// waitForPolicy polls until no bytes below path are being converted or blocked. It fails if policyBlockedPolls
// polls in a row find only blocked ones.
func waitForPolicy(ctx context.Context, r *subcommand.Run, c *client.Client, path string) (client.Policy, error) {
	blockedPolls := 0
	lastNotice := time.Now()
	for {
		began := time.Now()
		policy, err := c.Policy(ctx, path)
		converting := policy.Has(client.PolicyConverting)
		switch {
		case err != nil:
			return policy, err
		case converting:
			blockedPolls = 0
		case policy.Has(client.PolicyBlocked):
			blockedPolls++
		default: // nothing is left to wait for
			return policy, nil
		}
		if blockedPolls == policyBlockedPolls {
			isBlocked := func(w client.PolicyWaiting) bool { return w.State == client.PolicyBlocked }
			w := policy.Waiting[slices.IndexFunc(policy.Waiting, isBlocked)]
			return policy, dfs.Errorf(dfs.Conflict, "%s of %s cannot be converted: %s", health.Size(w.Bytes), policy.Path, w.Reason)
		}
		if converting && time.Since(lastNotice) >= policyNoticeEvery {
			lastNotice = time.Now()
			r.Notice(fmt.Sprintf("%s: %s left", policy.Path, health.Size(bytesIn(policy, client.PolicyConverting))))
		}
		// A poll makes the NameNode visit all files below path, so pause for ten times as long as the poll took.
		pause := max(policyPoll, 10*time.Since(began))
		select {
		case <-ctx.Done():
			return policy, dfs.Errorf(dfs.Timeout, "%s is still being converted", policy.Path)
		case <-time.After(pause):
		}
	}
}

func bytesIn(policy client.Policy, state string) (bytes int64) {
	for _, w := range policy.Waiting {
		if w.State == state {
			bytes += w.Bytes
		}
	}
	return bytes
}

func printPolicy(r *subcommand.Run, p client.Policy) error {
	if r.JSON {
		return r.PrintJSON(p)
	}
	t := display.NewTable(r.Stdout)
	t.Row("path", p.Path)
	for _, s := range p.Settings {
		source := "from " + s.Source
		if s.Default {
			source = "default"
		} else if s.Source == "" { // set above the root directory of the caller's key
			source = "inherited"
		}
		t.Row(s.Name, fmt.Sprintf("%s (%s)", s.Value, source))
	}
	if p.Pairs { // a server may hold two shards of a chunk
		describePairs(t, p)
	} else {
		describeRedundancy(t, p)
	}
	t.Row("files", fmt.Sprintf("%s, of which %s coded; %s on disk", health.Size(p.Bytes), health.Size(p.Coded), health.Size(p.Stored)))
	if saved := p.SavedByCompression + p.SavedByDedup; saved > 0 {
		t.Row("reduced", fmt.Sprintf("from %s: compression saves %s, dedup %s", health.Size(p.Bytes+saved), health.Size(p.SavedByCompression), health.Size(p.SavedByDedup)))
	}
	if p.NoMatches { // this key cannot deduplicate here
		t.Row("no matches", "uploads with this key are stored whole: dedup needs the grant read on the directory that has the setting")
	}
	for _, w := range p.Waiting {
		t.Row(strings.ReplaceAll(w.State, "_", " "), health.Size(w.Bytes)+": "+w.Reason)
	}
	return t.Flush()
}

func describeRedundancy(t *display.Table, p client.Policy) {
	form := p.InUse // like "3" or "4+2"
	coded := strings.Contains(form, "+")
	if !coded {
		form = "replication " + form
	}
	t.Row("in use", fmt.Sprintf("%s on %s; large files take %.3g times their size", form, dataNodes(p.DataNodes), p.Cost))
	t.Row("survives", survival(p, coded))
	if losses := toleratedLosses(p); losses < 1 {
		t.Row("advice", "use RAID or ZFS: one dead disk makes most large files unreadable")
	} else if losses == 1 {
		t.Row("advice", "use RAID or ZFS on each server: a rebuild has no margin")
	}
}

func dataNodes(count int) string { return numberOf(count, "DataNode") }

// toleratedLosses returns how many DataNodes the files can lose under a policy. For the erasure code K+M,
// p.Replication is M+1.
func toleratedLosses(p client.Policy) int { return min(p.Replication, p.DataNodes) - 1 }

// survival says how many DataNodes the files can lose, and what risk remains after the first loss.
func survival(p client.Policy, coded bool) string {
	losses := toleratedLosses(p)
	if p.Margin != nil && *p.Margin < losses {
		return weakestFile(*p.Margin)
	}
	if losses < 1 {
		return "no loss of a DataNode"
	}
	text := "the loss of any " + dataNodes(losses)
	if losses == 1 {
		text += "; while it is down, one bad block on another loses data"
	}
	if coded && p.Spare == 0 {
		text += "; there is no spare one to rebuild on"
	}
	return text
}

// weakestFile describes a margin that is lower than the policy's. The margin is how many DataNodes the least
// protected file can still lose; below 0, that file is unreadable.
func weakestFile(margin int) string {
	const below = ": the least protected file is below this policy"
	switch {
	case margin < 0:
		return "some files cannot be read now; 'dfs fsck' names them"
	case margin == 0:
		return "no loss of a DataNode" + below
	}
	return "the loss of any " + dataNodes(margin) + below
}
