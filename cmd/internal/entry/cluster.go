package entry

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
	"github.com/dfs-go/dfs-go/internal/rpc/session"
)

// timeout is for each request to the cluster, with its retries. It outlasts an election.
const timeout = 20 * time.Second

// URLs returns those of the NameNodes that a token names.
func URLs(token credential.Token) (urls []string) {
	for _, host := range token.Hosts {
		urls = append(urls, "https://"+host)
	}
	return urls
}

// Redeem returns the secret of the cluster. The token is shown only to a NameNode of its CA.
func Redeem(ctx context.Context, token credential.Token) (credential.Secret, error) {
	pinned := &credential.Party{Believed: []dfs.Fingerprint{token.CA}}
	caller, err := leader.New(leader.Config{Endpoints: URLs(token), Setting: "the token", Party: func() *credential.Party { return pinned }})
	if err != nil {
		return credential.Secret{}, err
	}
	defer caller.Close()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var reply protocol.RedeemReply
	if err := caller.Do(ctx, protocol.RedeemToken, leader.Call{Body: protocol.RedeemRequest{Secret: string(token.Secret)}, Out: &reply}); err != nil {
		return credential.Secret{}, fmt.Errorf("this machine cannot join: %w", err)
	}
	return credential.ParseSecret(reply.Secret)
}

// Cluster is what a new server has to know of its cluster.
type Cluster struct {
	admin.Group // without a Leader if there is none, and then nothing else is known
	DataNodes   []admin.Node
	Enrolled    []string // IDs that DataNodes have used
}

// Survey asks some NameNodes. If none responds, the Cluster is empty.
func Survey(ctx context.Context, urls []string, secrets credential.Secrets) (*Cluster, error) {
	var text string
	for _, secret := range secrets.All {
		text += secret.Text() + "\n"
	}
	c, err := client.New(client.Config{NameNodes: urls, Credential: text, Timeout: timeout})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	cluster, operator := new(Cluster), admin.New(c)
	switch cluster.Group, _, err = operator.Members(ctx); {
	case dfs.CodeOf(err) == dfs.Unavailable:
		return cluster, ctx.Err()
	case err != nil:
		return nil, err
	case !cluster.Leads() || cluster.ClusterID == "":
		cluster.Leader = nil
		return cluster, nil
	}
	security, err := operator.Security(ctx)
	if err != nil {
		return nil, err
	}
	for _, node := range security.DataNodes {
		cluster.Enrolled = append(cluster.Enrolled, node.ID)
	}
	cluster.DataNodes, err = operator.Nodes(ctx)
	return cluster, err
}

// TakenIDs returns those that a new server must not use. A member at its own URL is no obstacle:
// it is one of the founders, and starts late.
func (c *Cluster) TakenIDs(ownURL string) []string {
	taken := slices.Clone(c.Enrolled)
	for _, m := range c.Members {
		if m.URL != ownURL && m.URL != "" {
			taken = append(taken, m.ID)
		}
	}
	return taken
}

// CheckLoopback refuses a cluster that would have loopback addresses beside others.
func (c *Cluster) CheckLoopback(host string) error {
	for _, m := range c.Members {
		switch near := dfs.IsLoopback(m.URL); {
		case m.URL == "" || near == dfs.IsLoopback(host):
		case near:
			return fmt.Errorf("%s is at %s, which other machines cannot reach; restart it with another --advertise, or give this server one of loopback too", m.ID, m.URL)
		default:
			return fmt.Errorf("%s, at %s, could not reach this machine at %s; set --advertise to an address that all machines reach", m.ID, m.URL, host)
		}
	}
	return nil
}

// Volunteer has a waiting NameNode added to the Raft group, unless that has limit members by now.
func Volunteer(ctx context.Context, c *client.Client, member admin.Address, limit int) error {
	return c.Session().(*session.Session).Call(ctx, protocol.JoinCluster, leader.Call{
		Body: protocol.JoinRequest{ID: dfs.NodeID(member.ID), RaftAddr: member.RaftAddr, URL: member.URL, Limit: limit},
	})
}
