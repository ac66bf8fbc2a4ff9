package bench

import (
	"context"
	"fmt"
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

// benchFlags holds the flags of all subcommands of 'dfs bench'. Each defines only those that it uses.
type benchFlags struct {
	dir              string         // the parent of the working directory
	size             arguments.Size // of each file
	count            int64          // operations; 0: as many as fit into duration
	concurrency      int
	duration         time.Duration // 0: until count is reached
	warmUp           time.Duration
	replication      int
	replicationGiven bool // --replication was on the command line

	operations   []string // this and the next two are for 'bench meta'
	names        int64    // files to create for operations that need some
	perDirectory int64

	kill, start, wipe string // shell commands, for 'bench failover' and 'bench recover'
	node              string // the DataNode that 'bench recover' kills
}

// subcommands builds the subcommands of 'dfs bench'.
type subcommands struct{ *subcommand.Run }

// Command returns 'dfs bench' with its subcommands.
func Command(r *subcommand.Run) *cobra.Command {
	v := &subcommands{r}
	command := &cobra.Command{
		Use:   "bench",
		Short: "Measure how fast the cluster is",
		Long: `Measure how fast the cluster is, as this client sees it. Everything happens in
a directory of its own, which is removed afterwards.`,
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error { return command.Help() },
	}
	command.AddCommand(v.benchPut(), v.benchGet(), v.benchSmall(), v.benchMeta(), v.benchFailover(), v.benchRecover())
	return command
}

// flagDefaults are a subcommand's defaults for the common flags.
type flagDefaults struct {
	size        int64 // 0 leaves out --size and --replication
	count       int64
	concurrency int
	duration    time.Duration
}

// addCommon adds the common flags to command.
func (f *benchFlags) addCommon(command *cobra.Command, defaults flagDefaults) {
	f.size = arguments.Size(defaults.size)
	flags := command.Flags()
	flags.StringVar(&f.dir, "dir", "/", "directory to work in")
	if defaults.size > 0 {
		flags.Var(&f.size, "size", "`size` of each file")
		flags.IntVar(&f.replication, "replication", 0, "replicas of each chunk (default: the cluster's)")
	}
	flags.Int64Var(&f.count, "count", defaults.count, "operations to measure; 0 for as many as fit into --duration")
	flags.IntVar(&f.concurrency, "concurrency", defaults.concurrency, "concurrent operations")
	flags.DurationVar(&f.duration, "duration", defaults.duration, "how long to measure; 0 until --count is reached")
	flags.DurationVar(&f.warmUp, "warm-up", 0, "time to run before measuring")
}

// plan validates the common flags, and returns them as a Plan.
func (f *benchFlags) plan() (Plan, error) {
	negative := f.count < 0 || f.duration < 0 || f.warmUp < 0
	endless := f.count == 0 && f.duration == 0
	switch {
	case f.concurrency < 1 || f.concurrency > 10_000:
		return Plan{}, arguments.Errorf("--concurrency: choose 1 to 10000")
	case negative || endless:
		return Plan{}, arguments.Errorf("--count or --duration must be above 0, and neither can be negative")
	}
	if err := dfs.CheckReplication(f.replication); err != nil && f.replicationGiven {
		return Plan{}, arguments.Errorf("--replication: %s", err)
	}
	return Plan{Concurrency: f.concurrency, Count: f.count, Duration: f.duration, WarmUp: f.warmUp}, nil
}

// measurement is one run of dfs bench.
type measurement struct {
	*subcommand.Run
	c       *client.Client
	field   *Field // the working directory in the cluster
	plan    Plan
	flags   *benchFlags
	results []Result // so far, for print
}

// run measures one kind of work, and what it cost the servers. It also adds the result to m.results.
func (m *measurement) run(ctx context.Context, name string, plan Plan, work Work) Result {
	nameNodesBefore, dataNodesBefore := Servers(ctx, m.c)
	result := Run(ctx, name, plan, work)
	nameNodes, dataNodes := Servers(ctx, m.c)
	result.NameNodes = nameNodes.Since(nameNodesBefore)
	result.DataNodes = dataNodes.Since(dataNodesBefore)
	m.results = append(m.results, result)
	return result
}

// put returns the Work that uploads files of the size and the replication in the flags.
func (m *measurement) put() Work {
	if !m.flags.replicationGiven {
		return m.field.Put(int64(m.flags.size), nil)
	}
	return m.field.Put(int64(m.flags.size), &m.flags.replication)
}

// measure returns the RunE of a benchmark, which creates a working directory (a Field), calls steps to measure in
// it, prints the results, and removes the directory.
func (v *subcommands) measure(flags *benchFlags, steps func(context.Context, *measurement) error) func(*cobra.Command, []string) error {
	run := v.With(func(ctx context.Context, c *client.Client, _ []string) (err error) {
		plan, err := flags.plan()
		if err != nil {
			return err
		}
		parent, err := arguments.RemotePath(flags.dir)
		if err != nil {
			return err
		}
		field, err := NewField(ctx, c, parent.String())
		if err != nil {
			return err
		}
		defer func() {
			removeErr := field.Remove(context.WithoutCancel(ctx))
			if err == nil {
				err = removeErr
			}
		}()
		m := &measurement{Run: v.Run, c: c, field: field, plan: plan, flags: flags}
		if err := steps(ctx, m); err != nil {
			return err
		}
		return m.print()
	})
	return func(command *cobra.Command, args []string) error {
		flags.replicationGiven = command.Flags().Changed("replication")
		return run(command, args)
	}
}

func (v *subcommands) benchPut() *cobra.Command {
	var flags benchFlags
	command := &cobra.Command{
		Use:     "put",
		Short:   "Measure uploads",
		Example: "  dfs bench put --size 1GiB\n  dfs bench put --size 1GiB --count 4 --concurrency 4",
		Args:    cobra.NoArgs,
		RunE: v.measure(&flags, func(ctx context.Context, m *measurement) error {
			put := m.put()
			m.run(ctx, "put", m.plan, put)
			return nil
		}),
	}
	flags.addCommon(command, flagDefaults{size: 1 << 30, count: 1, concurrency: 1})
	return command
}

func (v *subcommands) benchGet() *cobra.Command {
	var flags benchFlags
	command := &cobra.Command{
		Use:   "get",
		Short: "Measure downloads",
		Long:  "Measure downloads of files that it uploads first, one for each reader.",
		Example: "  dfs bench get --size 1GiB\n" +
			"  dfs bench get --size 256MiB --count 32 --concurrency 8",
		Args: cobra.NoArgs,
		RunE: v.measure(&flags, func(ctx context.Context, m *measurement) error {
			put := m.put()
			files := int64(m.plan.Concurrency)
			uploads := Run(ctx, "prepare", Plan{Concurrency: 1, Count: files}, put)
			if err := preparationError(uploads); err != nil {
				return err
			}
			m.run(ctx, "get", m.plan, m.field.Get(files))
			return nil
		}),
	}
	flags.addCommon(command, flagDefaults{size: 1 << 30, count: 1, concurrency: 1})
	return command
}

func (v *subcommands) benchSmall() *cobra.Command {
	var flags benchFlags
	command := &cobra.Command{
		Use:     "small",
		Short:   "Measure many small files: uploads, then downloads",
		Example: "  dfs bench small --size 4KiB --concurrency 16 --duration 10s",
		Args:    cobra.NoArgs,
		RunE: v.measure(&flags, func(ctx context.Context, m *measurement) error {
			put := m.put()
			stored := m.run(ctx, "put small", m.plan, put)
			if stored.Operations == 0 { // there is nothing to download
				return preparationError(stored)
			}
			// Read the first stored.Operations files. They exist, from the warm-up or the run, unless an upload failed.
			m.run(ctx, "get small", m.plan, m.field.Get(stored.Operations))
			return nil
		}),
	}
	flags.addCommon(command, flagDefaults{size: 4 << 10, concurrency: 16, duration: 10 * time.Second})
	return command
}

func (v *subcommands) benchMeta() *cobra.Command {
	var flags benchFlags
	command := &cobra.Command{
		Use:   "meta",
		Short: "Measure operations on the namespace",
		Long: `Measure operations on the namespace, one kind after the other: mkdir, create
(empty files), stat, list (of directories with up to --per-directory names), rename,
delete. An operation that needs files and is not preceded by create makes --names.`,
		Example: "  dfs bench meta --concurrency 128 --duration 5s\n  dfs bench meta --operations mkdir,stat\n" +
			"  dfs bench meta --operations list --names 100000 --per-directory 100000 --concurrency 1 --count 5",
		Args: cobra.NoArgs,
		RunE: v.measure(&flags, func(ctx context.Context, m *measurement) error {
			return m.meta(ctx)
		}),
	}
	flags.addCommon(command, flagDefaults{concurrency: 128, duration: 5 * time.Second})
	command.Flags().StringSliceVar(&flags.operations, "operations", MetaKinds(), "operations to measure, one after the other")
	command.Flags().Int64Var(&flags.names, "names", 2000, "files to create for operations that need some")
	command.Flags().Int64Var(&flags.perDirectory, "per-directory", DefaultPerDirectory, "names in each directory")
	return command
}

// meta measures each of --operations in turn. If an operation needs files and none are left, it first creates some.
func (m *measurement) meta(ctx context.Context) error {
	if m.flags.names < 1 || m.flags.perDirectory < 1 {
		return arguments.Errorf("--names and --per-directory must be above 0")
	}
	m.field.SetPerDirectory(m.flags.perDirectory)
	made := int64(0) // files that exist for stat, list, rename and delete to work on
	for _, kind := range m.flags.operations {
		plan := m.plan
		work, err := m.field.Meta(kind, made)
		if err != nil {
			return arguments.Errorf("--operations: %s", err)
		}
		needsFiles := kind != "mkdir" && kind != "create"
		if needsFiles && made == 0 {
			if made, err = m.makeNames(ctx); err != nil {
				return err
			}
			// The Work above has only validated kind. Make it again, now that the number of files is known.
			if work, err = m.field.Meta(kind, made); err != nil {
				return err
			}
		}
		if kind == "rename" || kind == "delete" { // these can use each file only once
			plan.WarmUp = 0
			if plan.Count == 0 || plan.Count > made {
				plan.Count = made
			}
		}
		result := m.run(ctx, kind, plan, work)
		switch kind {
		case "create":
			made = result.Operations
		case "rename", "delete":
			m.field.Renew()
			made = 0
		}
	}
	return nil
}

// makeNames creates --names empty files for the operations that need some, and returns how many it has created.
func (m *measurement) makeNames(ctx context.Context) (int64, error) {
	const minConcurrency = 32 // these creates are not measured, so they may go faster than the plan
	work, err := m.field.Meta("create", 0)
	if err != nil {
		return 0, err
	}
	plan := Plan{Concurrency: max(m.plan.Concurrency, minConcurrency), Count: m.flags.names}
	result := Run(ctx, "prepare", plan, work)
	return result.Operations, preparationError(result)
}

// preparationError returns an error if any operation failed in r, the run that prepares a measurement.
func preparationError(r Result) error {
	if r.Errors == 0 {
		return nil
	}
	return dfs.Errorf(dfs.Unavailable, "%d of %d operations failed before anything could be measured; the first: %s", r.Errors, r.Errors+r.Operations, r.FirstError)
}

// print writes the results as JSON or as a table. After a table, it returns an error if any operation has failed.
func (m *measurement) print() error {
	if m.JSON {
		return m.PrintJSON(m.results)
	}
	t := display.NewTable(m.Stdout)
	t.Row("WHAT", "AT ONCE", "OPS", "ERRORS", "OPS/S", "BYTES/S", "P50", "P99", "MAX", "CPU CLIENT", "NAMENODES", "DATANODES")
	for _, r := range m.results {
		t.Row(r.Name, r.Concurrency, r.Operations, r.Errors, fmt.Sprintf("%.1f", r.PerSecond), health.Size(int64(r.BytesPerSec)),
			shortTime(r.P50), shortTime(r.P99), shortTime(r.Max),
			formatUsage(r.Client), formatUsage(r.NameNodes), formatUsage(r.DataNodes))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	var failures []string
	for _, r := range m.results {
		if r.How != "" && len(r.Samples) > 0 { // the outages of 'bench failover'
			fmt.Fprintf(m.Stdout, "%s: %d times (%s), longest time without an acknowledgement %s\n", r.Name, r.Operations, r.How, shortTime(r.Max))
		}
		if r.Repair != nil {
			fmt.Fprintln(m.Stdout, repairSentence(r.Repair))
		}
		if r.Errors > 0 {
			failures = append(failures, fmt.Sprintf("%s: %d failed, the first: %s", r.Name, r.Errors, r.FirstError))
		}
	}
	if len(failures) > 0 {
		return dfs.Errorf(dfs.Unavailable, "%s", strings.Join(failures, "; "))
	}
	return nil
}

// shortTime formats seconds, rounded to a few digits.
func shortTime(seconds float64) string {
	d := time.Duration(seconds * float64(time.Second))
	switch {
	case d >= time.Second:
		return d.Round(10 * time.Millisecond).String()
	case d >= time.Millisecond:
		return d.Round(10 * time.Microsecond).String()
	}
	return d.Round(time.Microsecond).String()
}

// formatUsage formats the CPU time and the resident memory of u.
func formatUsage(u Usage) string {
	return fmt.Sprintf("%.1fs %s", u.CPUSeconds, health.Size(u.Resident))
}
