package security

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/api/federation"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

// DefaultEpoch is how long an epoch of access tokens lasts. An access token lives for one to two of them.
const DefaultEpoch = 10 * time.Minute

const roundInterval = 250 * time.Millisecond

// Config is what the handlers need.
type Config struct {
	api.Backend
	Guard *api.Guard
	Epoch time.Duration // of access tokens; see DefaultEpoch

	DashboardURL   string          // "" for none
	AllowLinkLocal bool            // identity providers may have such addresses
	Network        network.Network // to identity providers; nil is TCP
}

// Security serves the requests about keys, enrolments and secrets.
type Security struct {
	Config
	stamps    sync.Map // by dfs.NodeID, the stamp that an enrolled DataNode has reported last; see Stamp
	providers *federation.Providers

	termMu  sync.Mutex // guards term and servers
	term    uint64     // the Raft term to which servers belongs
	servers *servers   // what this leader knows of the servers' secret files; see serversOfTerm
}

// New returns a Security. The caller starts its background work with Run.
func New(config Config) *Security {
	return &Security{Config: config, providers: federation.New(config.Network, config.AllowLinkLocal, config.Guard.Time)}
}

// Endpoints lists the routes that Security serves.
func (s *Security) Endpoints() []api.Endpoint {
	return []api.Endpoint{
		{Route: protocol.Whoami, Serve: s.whoami},
		{Route: protocol.ListKeys, Serve: s.secured(s.listKeys)},
		{Route: protocol.RevealKey, Serve: s.secured(s.revealKey)},
		{Route: protocol.AddKey, Serve: s.secured(s.addKey)},
		{Route: protocol.RenewKey, Serve: s.secured(s.renewKey)},
		{Route: protocol.RemoveKey, Serve: s.secured(s.removeKey)},
		{Route: protocol.ChangeGrants, Serve: s.secured(s.changeGrants)},
		{Route: protocol.SetUnixUser, Serve: s.secured(s.setUnixUser)},
		{Route: protocol.DisableKey, Serve: s.secured(s.disableKey(true))},
		{Route: protocol.EnableKey, Serve: s.secured(s.disableKey(false))},
		{Route: protocol.AssumeRole, Serve: s.secured(s.assumeRole)},
		{Route: protocol.ListTemporary, Serve: s.secured(s.listTemporary)},
		{Route: protocol.EndTemporary, Serve: s.secured(s.endTemporary)},
		{Route: protocol.ListProviders, Serve: s.secured(s.listProviders)},
		{Route: protocol.SetProvider, Serve: s.secured(s.setProvider)},
		{Route: protocol.RemoveProvider, Serve: s.secured(s.removeProvider)},
		{Route: protocol.ChangeRule, Serve: s.secured(s.changeRule)},
		{Route: protocol.CheckToken, Serve: s.secured(s.checkToken)},
		{Route: protocol.GetLoginOptions, Serve: s.loginOptions},
		{Route: protocol.BeginLogin, Serve: s.loginStep(s.beginLogin)},
		{Route: protocol.LoginWithCode, Serve: s.loginStep(s.loginWithCode)},
		{Route: protocol.LoginWithToken, Serve: s.loginStep(s.loginWithToken)},
		{Route: protocol.ImportKey, Serve: s.secured(s.importKey)},
		{Route: protocol.GetKeyPolicy, Serve: s.secured(s.getKeyPolicy)},
		{Route: protocol.ListCredentials, Serve: s.secured(s.listCredentials)},
		{Route: protocol.RemoveCredential, Serve: s.secured(s.removeCredential)},
		{Route: protocol.GetSigners, Serve: s.secured(s.getSigners)},
		{Route: protocol.Enroll, Serve: s.secured(s.enroll)},
		{Route: protocol.AllowNode, Serve: s.secured(s.allowNode)},
		{Route: protocol.RevokeNode, Serve: s.secured(s.revokeNode)},
		{Route: protocol.GetSecurity, Serve: s.getSecurity},
		{Route: protocol.Require, Serve: s.secured(s.require)},
		{Route: protocol.MemberSecurity, Serve: s.memberSecurity},
		{Route: protocol.AddToken, Serve: s.secured(s.addToken)},
		{Route: protocol.ListTokens, Serve: s.secured(s.listTokens)},
		{Route: protocol.RevokeToken, Serve: s.secured(s.revokeToken)},
		{Route: protocol.RedeemToken, Serve: s.redeemToken},
		{Route: protocol.ExportAccess, Serve: s.exportAccess},
		{Route: protocol.RestoreKey, Serve: s.secured(s.restoreKey)},
		{Route: protocol.UseSecret, Serve: s.secured(s.useSecret)},
		{Route: protocol.DropSecret, Serve: s.secured(s.dropSecret)},
		{Route: protocol.RotateSecret, Serve: s.secured(s.rotateSecret)},
		{Route: protocol.SyncSecretFile, Serve: s.secured(s.syncSecret)},
	}
}

// secured wraps a handler that works only if the cluster has a secret. It demands credentials even while the cluster
// is still open, so that a stranger cannot create a key for later use.
func (s *Security) secured(serve api.Handler) api.Handler {
	return func(c *api.Request) (api.Reply, error) {
		switch {
		case !c.Mode.HasSecret():
			return api.Reply{}, dfs.Errorf(dfs.Conflict, "NameNode %s has no secret, and so no keys: start all daemons with -secret-file, as docs/security.md says", s.Guard.ID)
		case c.By.Key == "" && c.Peer.Role == "":
			return api.Reply{}, dfs.Errorf(dfs.Unauthenticated, "this needs credentials, also while the cluster is open: set DFS_SECRET_FILE")
		}
		if err := s.Establish(c.Context()); err != nil {
			return api.Reply{}, err
		}
		return serve(c)
	}
}

// Establish records in the state which secret is in use, and whether credentials are required. A leader calls it
// before it serves anybody. A NameNode that lacks the secret in use exits, unless Guard.AdoptSecret lets it switch
// to a secret that the cluster has never used.
func (s *Security) Establish(ctx context.Context) error {
	k := s.Guard.Keyring()
	if len(k.Issuer.Secrets) == 0 {
		return nil
	}
	var commands []fsm.Command
	inUse := k.Policy.InUse()
	// Require credentials only together with the cluster's first secret. A cluster that got its secret while it was
	// open must be closed by its operator, and not by one NameNode that was started without -insecure by mistake.
	if k.TLSIdentity.Mode == dfs.ModeSecured && inUse == "" {
		commands = append(commands, new(fsm.RequireCredentials))
	}
	// Believed begins with the secret in use, if this NameNode has that secret. So a mismatch means that the cluster
	// has no secret yet, or that the secret in use is missing here.
	if inUse != k.TLSIdentity.Believed[0] {
		missing := inUse != ""
		mayAdopt := !missing || s.Guard.AdoptSecret
		unused := slices.IndexFunc(k.TLSIdentity.Believed, k.Policy.NeverUsed)
		if unused < 0 || !mayAdopt {
			err := s.Guard.Lacks(inUse)
			s.Guard.Fatal(err)
			return err
		}
		use, err := useCommand(k.Issuer.Secrets[0], k.Issuer.Secrets[unused], inUse)
		if err != nil {
			return err
		}
		use.Lost = missing
		if missing {
			s.Logger.Warn("the cluster adopts a new secret; 'dfs admin key renew --all' makes the keys of users work again", "lost", inUse.Short(), "new", use.Fingerprint.Short())
		}
		commands = append(commands, use)
	}
	for _, command := range commands {
		if _, err := s.State.Propose(ctx, command, fsm.RequestInfo{}); err != nil {
			return err
		}
	}
	return nil
}

// Run does the background work until ctx ends. It calls Guard.Settle regularly, which applies and saves changes of
// the keyring. The leader also advances the epoch of access tokens, deletes expired credentials, and probes the
// identity providers. Followers time the epoch too, so that access tokens expire however often the leader changes.
func (s *Security) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { s.deleteExpired(ctx) })
	tasks.Go(func() { s.probeProviders(ctx) })
	epoch, epochBegan := uint64(0), time.Now()
	failing := false                              // Settle has failed in the previous round, and that was logged
	_ = leader.Every(ctx, roundInterval, func() { // ends only with ctx
		err := s.Guard.Settle()
		if err != nil && !failing {
			s.Logger.Error("the cluster's security settings cannot be saved yet", "error", err)
		}
		failing = err != nil
		policy := s.Guard.Keyring().Policy
		if policy.Epoch != epoch {
			epoch, epochBegan = policy.Epoch, time.Now()
		}
		due := policy.InUse() != "" && time.Since(epochBegan) >= s.Epoch
		if !due || !s.Leads() {
			return
		}
		if _, err := s.State.Propose(ctx, &fsm.AdvanceEpoch{Epoch: epoch + 1}, fsm.RequestInfo{}); err != nil {
			s.Logger.Debug("the epoch is advanced later", "error", err)
		}
	})
}
