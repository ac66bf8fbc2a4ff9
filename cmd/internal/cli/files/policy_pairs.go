package files

import (
	"fmt"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// describePairs adds the rows of a policy whose code has two shards on a server.
func describePairs(t *display.Table, p client.Policy) {
	shards := "up to two shards on each"
	if code, err := dfs.ParseRedundancy(p.InUse); err == nil && code.Width() == dfs.MaxShardsPerNode*p.DataNodes {
		shards = "two shards on each"
	}
	t.Row("in use", fmt.Sprintf("%s on %d servers, %s; large files take %.3g times their size", p.InUse, p.DataNodes, shards, p.Cost))
	disks := p.Replication - 1
	survives := survivable(p.ServerLosses, disks)
	switch {
	case p.Margin != nil && *p.Margin < 0:
		survives = weakestFile(*p.Margin)
	case p.Margin != nil && p.DiskMargin != nil && (*p.Margin < p.ServerLosses || *p.DiskMargin < disks):
		survives = fmt.Sprintf("now only %s or %s: the least protected file is below this policy", numberOf(*p.Margin, "server"), numberOf(*p.DiskMargin, "disk"))
	case disks == dfs.MaxShardsPerNode:
		survives += "; while a server is down, one bad block on another loses data"
	}
	t.Row("survives", survives)
	if disks == dfs.MaxShardsPerNode {
		t.Row("advice", "keep an off-site copy with 'dfs offsite': it repairs such a block")
	}
}

// survivable says what files survive. With pairs, a server takes two shards with it.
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

// printChoices compares the redundancies that fit a small cluster with several disks in its servers.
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
