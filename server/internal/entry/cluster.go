package entry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// timeout is for each request to the cluster, with its retries. It outlasts an election.
const timeout = 20 * time.Second

// URLs returns the base URLs of the NameNodes that a token names.
func URLs(token credential.Token) (urls []string) {
	for _, host := range token.Hosts {
		urls = append(urls, "https://"+host)
	}
	return urls
}

// Redeem exchanges a join token for the secret of the cluster. It sends the token only to a NameNode whose
// certificate comes from the CA that the token names.
func Redeem(ctx context.Context, token credential.Token) (credential.Secret, error) {
	pinned := &credential.TLSIdentity{Believed: []dfs.Fingerprint{token.CA}}
	caller, err := leader.New(leader.Config{
		Endpoints: URLs(token), Setting: "the token", Network: network.FromContext(ctx),
		TLSIdentity: func() *credential.TLSIdentity { return pinned },
	})
	if err != nil {
		return credential.Secret{}, err
	}
	defer caller.Close()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var reply protocol.RedeemReply
	request := leader.Request{Body: protocol.RedeemRequest{Secret: string(token.Secret)}, Out: &reply}
	if err := caller.Do(ctx, protocol.RedeemToken, request); err != nil {
		return credential.Secret{}, fmt.Errorf("this machine cannot join: %w", err)
	}
	return credential.ParseSecret(reply.Secret)
}

// Cluster is what a new server has to know of its cluster.
type Cluster struct {
	admin.Group // if its Leader is nil, no leader has responded, and the fields below are empty
	DataNodes   []admin.Node
	Enrolled    []string // IDs that DataNodes have used
	Encrypted   bool     // chunk traffic uses TLS
	Addresses   []string // the cluster setting "address": names under which users reach any server

	clientConfig client.Config // how Survey has reached the cluster, for Reserve
}

// Survey asks the NameNodes at urls for what a new server has to know. If none responds, the Cluster is empty.
func Survey(ctx context.Context, urls []string, secrets credential.Secrets) (*Cluster, error) {
	var text string
	for _, secret := range secrets.All {
		text += secret.Text() + "\n"
	}
	clientConfig := client.Config{NameNodes: urls, Credential: text, Timeout: timeout, Network: network.FromContext(ctx)}
	c, err := client.New(clientConfig)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	operator := admin.New(c)
	cluster := &Cluster{clientConfig: clientConfig}
	cluster.Group, _, err = operator.Members(ctx)
	switch {
	case dfs.CodeOf(err) == dfs.Unavailable:
		return cluster, ctx.Err()
	case err != nil:
		return nil, err
	case !cluster.Leads() || cluster.ClusterID == "": // only a follower has responded, or the cluster is still forming
		cluster.Leader = nil
		return cluster, nil
	}
	security, err := operator.Security(ctx)
	if err != nil {
		return nil, err
	}
	cluster.Encrypted = security.EncryptTraffic
	for _, node := range security.DataNodes {
		cluster.Enrolled = append(cluster.Enrolled, node.ID)
	}
	config, err := operator.Config(ctx)
	if err != nil {
		return nil, err
	}
	// A new server has neither an ID nor local settings, so it gets the cluster-wide value.
	address := clusterconfig.Address.ValueOn("", new(health.LocalSettings), config.Settings)
	cluster.Addresses = clusterconfig.Hosts(address)
	cluster.DataNodes, err = operator.Nodes(ctx)
	return cluster, err
}

// Reserve claims a name for the server at ownURL, and tells whether it has won, in case several servers join under
// that name at the same moment. It takes an advisory lock, which expires long after the winner has registered.
func (c *Cluster) Reserve(ctx context.Context, name dfs.NodeID, ownURL string) (bool, error) {
	locker, err := client.New(c.clientConfig)
	if err != nil {
		return false, err
	}
	defer locker.Close()
	path := "/.server-names/" + string(name)
	_, err = locker.Lock(ctx, path, client.LockOptions{Owner: ownURL, TTL: time.Minute})
	if err == nil {
		return true, nil
	}
	if !errors.Is(err, client.ErrLocked) {
		return false, err
	}
	// The lock may be this server's own, from an earlier attempt.
	locks, err := locker.Locks(ctx, path)
	heldByOther := func(l client.HeldLock) bool { return l.Path == path && l.Owner != ownURL }
	return !slices.ContainsFunc(locks, heldByOther), err
}

// CheckLoopback refuses to let a server at host join if the cluster would then mix loopback and other addresses.
func (c *Cluster) CheckLoopback(host string) error {
	for _, m := range c.Members {
		memberOnLoopback := dfs.IsLoopback(m.URL)
		switch {
		case m.URL == "" || memberOnLoopback == dfs.IsLoopback(host): // unknown, or both alike
		case memberOnLoopback:
			return fmt.Errorf("%s is at %s, which other machines cannot reach; restart it with another --advertise, or give this server one of loopback too", m.ID, m.URL)
		default:
			return fmt.Errorf("%s, at %s, could not reach this machine at %s; set --advertise to an address that all machines reach", m.ID, m.URL, host)
		}
	}
	return nil
}
