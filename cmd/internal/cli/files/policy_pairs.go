package files

import (
	"fmt"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// describePairs adds the table rows for a policy with pairs: an erasure code that puts two shards of a stripe on
// different disks of one server. Such a code survives the loss of more disks than servers.
func describePairs(t *display.Table, p client.Policy) {
	shards := "up to two shards on each"
	if code, err := dfs.ParseRedundancy(p.InUse); err == nil && code.Width() == dfs.MaxShardsPerNode*p.DataNodes {
		shards = "two shards on each"
	}
	t.Row("in use", fmt.Sprintf("%s on %d servers, %s; large files take %.3g times their size", p.InUse, p.DataNodes, shards, p.Cost))
	diskLosses := p.Replication - 1                        // how many disks the files can lose
	oneServerUsesAll := diskLosses == dfs.MaxShardsPerNode // with one server down, no redundancy is left
	survives := survivable(p.ServerLosses, diskLosses)
	switch {
	case p.Margin != nil && *p.Margin < 0:
		survives = weakestFile(*p.Margin)
	case isBelowPolicy(p, diskLosses):
		survives = fmt.Sprintf("now only %s or %s: the least protected file is below this policy", numberOf(*p.Margin, "server"), numberOf(*p.DiskMargin, "disk"))
	case oneServerUsesAll:
		survives += "; while a server is down, one bad block on another loses data"
	}
	t.Row("survives", survives)
	if oneServerUsesAll {
		t.Row("advice", "keep an off-site copy with 'dfs offsite': it repairs such a block")
	}
}

// isBelowPolicy tells whether the least protected file can now lose fewer servers or disks than the policy promises.
func isBelowPolicy(p client.Policy, diskLosses int) bool {
	if p.Margin == nil || p.DiskMargin == nil {
		return false
	}
	return *p.Margin < p.ServerLosses || *p.DiskMargin < diskLosses
}

// survivable describes the losses that files survive, like "any 1 server and 1 disk, or any 3 disks". With pairs,
// the loss of a server counts as that of two disks.
func survivable(servers, disks int) string {
	text := "any " + numberOf(servers, "server")
	if besides := disks - dfs.MaxShardsPerNode*servers; besides > 0 {
		text += " and " + numberOf(besides, "disk")
	}
	return text + ", or any " + numberOf(disks, "disk")
}

func numberOf(count int, noun string) string {
	if count == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", count, noun)
}

// printChoices prints a table of the redundancies to choose from. Only a small cluster whose servers have several
// disks has p.Choices.
func printChoices(r *subcommand.Run, p client.Policy) error {
	if len(p.Choices) == 0 {
		return nil
	}
	fmt.Fprintf(r.Stdout, "\nChoices for %d servers with these disks:\n", p.DataNodes)
	t := display.NewTable(r.Stdout)
	t.Row("REDUNDANCY", "USABLE", "SURVIVES")
	for _, c := range p.Choices {
		name := c.Redundancy
		if c.Pairs {
			name += " in pairs"
		}
		t.Row(name, fmt.Sprintf("%.0f %%", 100/c.Cost), survivable(c.ServerLosses, c.DiskLosses))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintln(r.Stdout, "Pairs are two shards on different disks of a server. They need 'dfs admin config set shards-per-server 2'.")
	return err
}
