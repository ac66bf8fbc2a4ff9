package subcommand

import (
	"context"
	"os"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/client/members"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
)

const (
	rememberFor     = time.Minute // how long a cached list of NameNodes is used without a refresh
	rememberTimeout = time.Second // limit for the request that refreshes the list
	usualMembers    = 3           // a shorter list is always refreshed, because its cluster is about to grow
)

// recall gives the client more NameNodes to try: those that earlier runs have cached, and those that a server on
// this machine lists. It does so only if the credential lets the client verify that they belong to the cluster,
// and not when --namenodes says exactly whom to ask.
func (r *Run) recall(config *client.Config, tlsIdentity *credential.TLSIdentity) {
	if tlsIdentity.Anonymous() || r.namesGiven() {
		return
	}
	r.membersFile = members.CacheFile(tlsIdentity.Believed[0], config.NameNodes)
	localServersFile := arguments.EnvOr(arguments.MembersFileVariable, "")
	seen := slices.Concat(members.Read(localServersFile), members.Read(r.membersFile))
	config.Remembered = func() []string { return seen }
}

// remember caches the addresses of the NameNodes for recall in later runs. A failure does not fail the command.
func (r *Run) remember(ctx context.Context, c *client.Client) {
	if r.membersFile == "" {
		return
	}
	info, err := os.Stat(r.membersFile)
	isRecent := err == nil && time.Since(info.ModTime()).Abs() < rememberFor
	if isRecent && len(members.Read(r.membersFile)) >= usualMembers {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, rememberTimeout)
	defer cancel()
	group, err := admin.New(c).Leader(ctx)
	if err != nil || group.Leader == nil {
		return
	}
	urls := members.Update(members.Read(r.membersFile), group)
	if err := members.Cache(r.membersFile, urls); err != nil && r.Verbose {
		r.printError("the members of the cluster cannot be remembered: " + err.Error())
	}
}
