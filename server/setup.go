package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/client/members"
	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
	"github.com/dfs-go/dfs-go/namenode/metadir"
	"github.com/dfs-go/dfs-go/server/daemon"
	"github.com/dfs-go/dfs-go/server/internal/entry"
	"github.com/dfs-go/dfs-go/server/machine"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

const (
	setupPause = 250 * time.Millisecond // between looks for a token file or a leader
	leaderWait = 20 * time.Second       // for a cluster that has just accepted a token
)

// serverSetup works out the record and the plan of a server before its roles start; start reading at prepare. A
// first start checks all that it can before it writes the record. So a refused start leaves nothing behind, and a
// killed start leaves nothing that hinders the next.
type serverSetup struct {
	console *daemon.Console
	flags   *Config
	dir     *serverdir.Dir
	logger  hclog.Logger
	machine *machine.Machine // a simulated machine; nil outside tests

	record *serverdir.Record
	plan   *serverPlan
	seed   seed // for a cluster that this server founds
}

// setUp returns who a server is, and the plan of its roles.
func setUp(ctx context.Context, c *daemon.Console, flags *Config, dir *serverdir.Dir, logger hclog.Logger) (*serverdir.Record, *serverPlan, error) {
	s := &serverSetup{console: c, flags: flags, dir: dir, logger: logger, machine: machine.FromContext(ctx)}
	if err := s.prepare(ctx); err != nil {
		return nil, nil, errors.Join(err, dir.Undo())
	}
	s.plan.seed = s.seed
	return s.record, s.plan, nil
}

// prepare sets up a first start, or calls resume if the directory has a record.
func (s *serverSetup) prepare(ctx context.Context) (err error) {
	s.record, err = s.dir.Load()
	switch {
	case err != nil:
		return err
	case s.record != nil:
		return s.resume(ctx)
	case !s.flags.hasEntryFlag():
		return s.flags.notAServer()
	}
	s.record = &serverdir.Record{Settings: s.flags.Settings, Backups: true}
	s.record.Host = cmp.Or(s.record.Host, s.record.Bind)
	if err := s.checkFirstStart(); err != nil {
		return err
	}
	if err := s.unlockRoleDirs(s.record.Settings); err != nil {
		return err
	}
	if err := s.adoptDirectories(); err != nil {
		return err
	}
	if err := s.dir.Prepare(s.dir.Path); err != nil {
		return err
	}
	secrets, err := s.obtainSecrets(ctx)
	if err != nil {
		return err
	}
	found, err := s.findCluster(ctx, secrets)
	if err != nil {
		return err
	}
	return s.settle(ctx, secrets, found)
}

// resume prepares a later start: it applies the flags to the record, makes the plan, and checks the addresses. The
// record is saved later, once the changed flags have worked.
func (s *serverSetup) resume(ctx context.Context) error {
	f, r, before := s.flags, s.record, s.record.Settings
	if err := s.unlockRoleDirs(before); err != nil {
		return err
	}
	if err := s.checkRequirement(); err != nil {
		return err
	}
	if token, err := readToken(f.joinFile); err == nil { // after the first start the file may be gone
		f.token = &token
	}
	if f.token != nil && f.token.Cluster != r.ClusterID {
		return s.otherCluster(f.token.Cluster)
	}
	if err := f.checkID(s.dir, r); err != nil {
		return err
	}
	r.Settings = f.applyTo(before)
	if err := s.readSeed(); err != nil {
		return err
	}
	if err := s.changeDisks(); err != nil {
		return err
	}
	if r.Host == before.Host && r.Bind == before.Bind {
		return s.explainBind(s.checkAddress(ctx))
	}
	// The address has changed. It must not be a shared one, by the saved settings of the cluster, and must lead here.
	shared := newGatewayConfig(s.dir, s.plan, string(r.DataNodeID), s.logger).Addresses()
	if err := checkNotShared(r.Host, shared); err != nil {
		return err
	}
	secrets, err := credential.ReadSecrets(s.secretFile())
	if err != nil {
		return err
	}
	return s.explainBind(entry.CheckReached(ctx, s.plan.ports, secrets, nil))
}

// explainBind adds a hint at --bind to a failed check of the ports, if the server listens on only one address.
func (s *serverSetup) explainBind(rejection error) error {
	if rejection == nil || s.record.Bind == "" {
		return rejection
	}
	return fmt.Errorf("%w; this server listens only on %s, which --bind changes", rejection, s.record.Bind)
}

func (s *serverSetup) otherCluster(id dfs.ClusterID) error {
	return fmt.Errorf("%s belongs to another cluster (%s, not %s); nothing was changed; choose another --dir", s.dir.Path, cmp.Or(s.record.ClusterID, "a new one"), id)
}

// adoptDirectories copies the node IDs and the cluster ID into the record, from a meta-dir and data directories that
// separate daemons have used. It refuses such directories with --init, or if they are of different clusters.
func (s *serverSetup) adoptDirectories() error {
	r := s.record
	// adopt takes the result of reading the identity of dir, and stores its node ID in *into.
	adopt := func(dir string, into *dfs.NodeID, node dfs.NodeID, clusterID dfs.ClusterID, readErr error) error {
		switch {
		case errors.Is(readErr, fs.ErrNotExist):
			return nil
		case readErr != nil:
			return readErr
		case s.flags.init:
			return fmt.Errorf("%s belongs to %s of another cluster; nothing was changed; choose another directory, or take it over with --peers and --secret-file", dir, node)
		case clusterID != "" && r.ClusterID != "" && clusterID != r.ClusterID:
			return fmt.Errorf("%s belongs to another cluster than the other directories; nothing was changed", dir)
		}
		*into = node
		r.ClusterID = cmp.Or(r.ClusterID, clusterID)
		return nil
	}
	meta, err := metadir.ReadIdentity(s.dir.File(serverdir.Meta))
	if err := adopt(s.dir.File(serverdir.Meta), &r.NameNodeID, meta.NodeID, meta.ClusterID, err); err != nil {
		return err
	}
	for _, dir := range s.dataDirs(r.Settings) {
		data, err := chunkstore.ReadIdentity(dir)
		if err := adopt(dir, &r.DataNodeID, data.NodeID, data.ClusterID, err); err != nil {
			return err
		}
	}
	return s.adoptDisks()
}

// obtainSecrets returns the cluster's secrets. It reads them from the secret file, makes a new one for --init, or
// fetches one with the token. It writes nothing.
func (s *serverSetup) obtainSecrets(ctx context.Context) (credential.Secrets, error) {
	f := s.flags
	_, statErr := os.Lstat(s.secretFile())
	fileExists := statErr == nil
	// Without --secret-file, an existing file was left by a killed first start. That start was a join if it has also
	// left members.
	leftOver := fileExists && f.SecretFile == ""
	if f.init && leftOver && len(members.Read(s.dir.File(serverdir.Members))) > 0 {
		return credential.Secrets{}, fmt.Errorf("%s has the secret of another cluster, from a --join that was interrupted; repeat that, or choose another --dir", s.dir.Path)
	}
	usesToken := f.token != nil || f.joinFile != ""
	if f.SecretFile != "" || (leftOver && !usesToken) {
		secrets, err := credential.ReadSecrets(s.secretFile())
		if err == nil && len(secrets.All) == 0 {
			err = arguments.Errorf("%s has a DataNode token; a server needs the secret itself", s.secretFile())
		}
		return secrets, err
	}
	switch {
	case f.init:
		return credential.ParseSecrets(credential.NewSecret().Text())
	case len(f.peers) > 0:
		return credential.Secrets{}, arguments.Errorf("--peers needs --secret-file, with the secret of the cluster; 'dfs secret new' makes one")
	}
	if err := s.awaitToken(ctx); err != nil {
		return credential.Secrets{}, err
	}
	if known := s.record.ClusterID; known != "" && known != f.token.Cluster {
		return credential.Secrets{}, s.otherCluster(f.token.Cluster)
	}
	existing, err := credential.ReadSecrets(s.secretFile())
	fitsToken := err == nil && slices.Contains(existing.Fingerprints(), f.token.CA)
	if fileExists && !fitsToken {
		return credential.Secrets{}, fmt.Errorf("%s is not the secret of the token's cluster; nothing was changed; remove it, or choose another --dir", s.secretFile())
	}
	secret, err := entry.Redeem(ctx, *f.token)
	if err != nil {
		return credential.Secrets{}, err
	}
	return credential.ParseSecrets(secret.Text())
}

// MaxTokenInput bounds the bytes of a file, or of standard input, with a token.
const MaxTokenInput = 16 << 10

func readToken(file string) (credential.Token, error) {
	content, err := owner.ReadFile(file, MaxTokenInput)
	if err != nil {
		return credential.Token{}, err
	}
	return credential.ParseToken(string(content))
}

// awaitToken waits for the file of --join-file, and sets s.flags.token, unless --join has set it.
func (s *serverSetup) awaitToken(ctx context.Context) error {
	for first := true; s.flags.token == nil; first = false {
		token, err := readToken(s.flags.joinFile)
		switch {
		case err == nil:
			s.flags.token = &token
			return nil
		case !errors.Is(err, fs.ErrNotExist):
			return arguments.Errorf("--join-file: %s", credential.Redact([]byte(err.Error())))
		case first: // the name is redacted, in case it is the token itself
			s.logger.Info("waiting for the token", "file", string(credential.Redact([]byte(s.flags.joinFile))))
		}
		if dfs.Sleep(ctx, setupPause) != nil {
			return errors.New("stopped before the file of --join-file appeared")
		}
	}
	return nil
}

// findCluster waits for the cluster to join, and returns it. It returns a cluster without a leader in two cases.
// One is that this server may found the cluster. The other is that it has adopted a meta-dir of the cluster,
// because the quorum may depend on that NameNode.
func (s *serverSetup) findCluster(ctx context.Context, secrets credential.Secrets) (*entry.Cluster, error) {
	f, urls := s.flags, s.flags.peerURLs()
	if f.init {
		return new(entry.Cluster), nil
	} else if f.token != nil {
		urls = entry.URLs(*f.token)
	}
	byPeers := f.token == nil
	known := s.record.ClusterID // from adopted directories; "" without any
	adoptedMetaDir := known != "" && s.record.NameNodeID != ""
	began := time.Now()
	for first := true; ; first = false {
		found, err := entry.Survey(ctx, urls, secrets)
		switch {
		case err != nil:
			return nil, fmt.Errorf("this machine cannot join: %w", err)
		case known != "" && found.ClusterID != "" && found.ClusterID != string(known):
			return nil, s.otherCluster(dfs.ClusterID(found.ClusterID))
		case found.Leader != nil:
			return found, nil
		case byPeers && adoptedMetaDir:
			return found, nil
		case byPeers && s.mayFound(found):
			return found, nil
		case !byPeers && time.Since(began) > leaderWait:
			return nil, errors.New("this machine cannot join: the cluster has no leader; see 'dfs status'")
		case first:
			s.logger.Info("waiting for the cluster; to found it, --advertise must be one of --peers", "namenodes", urls)
		}
		if dfs.Sleep(ctx, setupPause) != nil {
			return nil, errors.New("stopped before the cluster responded")
		}
	}
}

// mayFound tells whether this server may be a founder: there is no sign of an existing cluster, and the server is
// one of --peers.
func (s *serverSetup) mayFound(found *entry.Cluster) bool {
	if s.record.ClusterID != "" || found.ClusterID != "" {
		return false
	}
	self := entry.Peer{Host: cmp.Or(s.record.Host, entry.DefaultHost()), Port: entry.PortsAt(s.record.PortBase).HTTP}
	return slices.Contains(s.flags.peers, self)
}

// settle completes the set-up of a first start. It chooses addresses and IDs, checks them, and writes the members, the
// secret and the record.
func (s *serverSetup) settle(ctx context.Context, secrets credential.Secrets, found *entry.Cluster) error {
	r := s.record
	if err := cmp.Or(s.chooseRequirement(found), s.chooseHost(found)); err != nil {
		return err
	}
	if err := s.makePlan(); err != nil {
		return err
	}
	if err := cmp.Or(s.checkAdopted(found), found.CheckLoopback(r.Host)); err != nil {
		return err
	}
	// The other working members test whether they reach this machine's ports.
	probers := slices.DeleteFunc(slices.Clone(found.Members), func(m admin.Member) bool {
		isSelf := m.ID == string(r.NameNodeID) || m.URL == s.plan.self.URL()
		return isSelf || m.Problem != ""
	})
	if err := entry.CheckReached(ctx, s.plan.ports, secrets, probers); err != nil {
		return s.explainBind(err)
	}
	if err := s.chooseIDs(ctx, found); err != nil {
		return err
	}
	if err := s.prepareDisks(lookAtDisks(s.plan.dataNode.DataDirs)); err != nil {
		return err
	}
	urls := s.flags.peerURLs()
	if found.Leader != nil {
		r.ClusterID = dfs.ClusterID(found.ClusterID)
		urls = members.Update(urls, found.Group)
	}
	r.Founder = r.ClusterID == ""
	if err := cmp.Or(s.checkFounding(), s.readSeed()); err != nil {
		return err
	}
	// The members are written before the secret, so that obtainSecrets recognizes the secret of a killed join by them.
	if err := s.dir.Write(serverdir.Members, members.Format(urls)); err != nil {
		return err
	}
	if _, err := os.Lstat(s.secretFile()); err != nil {
		if err := s.dir.Write(serverdir.Secret, []byte(secrets.All[0].Text()+"\n")); err != nil {
			return err
		}
	}
	if err := cmp.Or(s.choosePeers(), s.checkRoles()); err != nil {
		return err
	}
	return s.dir.Save(r)
}

// chooseHost sets the host under which others reach this server, and refuses a shared address.
func (s *serverSetup) chooseHost(found *entry.Cluster) (err error) {
	r := s.record
	adopted := slices.IndexFunc(found.DataNodes, func(n admin.Node) bool { return n.ID == string(r.DataNodeID) })
	switch {
	case r.Host != "": // by --advertise or --bind
	case adopted >= 0: // an adopted DataNode keeps its host
		r.Host = dfs.HostOf(found.DataNodes[adopted].URL)
	case found.Leader != nil:
		r.Host, err = entry.HostTowards(found.Leader.URL)
		r.Host = avoidShared(r.Host, found.Addresses)
	case r.ClusterID != "":
		err = arguments.Errorf("the cluster does not respond, so say with --advertise under which host it knows this machine")
	default:
		r.Host = entry.DefaultHost()
	}
	return cmp.Or(err, checkNotShared(r.Host, found.Addresses))
}

// checkAdopted refuses to take over a DataNode without the settings that protect its chunks.
func (s *serverSetup) checkAdopted(found *entry.Cluster) error {
	planned := &s.plan.dataNode
	advice := "in the section datanode of " + cmp.Or(s.record.Config, s.dir.File("config.yaml"))
	for _, n := range found.DataNodes {
		hasOwnTLS := !found.Encrypted && strings.HasPrefix(n.URL, "https:") // by its own setting, not the cluster's
		switch {
		case n.ID != string(s.record.DataNodeID): // another DataNode
		case hasOwnTLS && !strings.HasPrefix(planned.Self, "https:"):
			return arguments.Errorf("DataNode %s encrypts its chunk traffic; to keep that, set 'self: %s' %s", n.ID, n.URL, advice)
		case n.Rack != "" && planned.Rack == "":
			return arguments.Errorf("DataNode %s is in a rack; to keep that, set 'rack: %s' %s", n.ID, n.Rack, advice)
		}
	}
	return nil
}

// choosePeers sets Record.Peers, the Raft group that a founder with --peers begins with.
func (s *serverSetup) choosePeers() error {
	if !s.record.Founder || len(s.flags.peers) == 0 {
		return nil
	}
	if s.record.NameNodeID != s.plan.self.ID(nil) {
		return arguments.Errorf("the servers that found a cluster with --peers take their IDs from their addresses; leave --id out")
	}
	var list []string
	for _, peer := range s.flags.peers {
		list = append(list, fmt.Sprintf("%s=%s@%s", peer.ID(nil), peer.RaftAddr(), peer.URL()))
	}
	s.record.Peers = strings.Join(list, ",")
	_, err := arguments.Named("--peers", cluster.ParsePeers, s.record.Peers)
	return err
}

// checkRoles returns what the DataNode or the NameNode would refuse in their directories and in the secret file. It
// skips the directory of a removed NameNode, which is not started.
func (s *serverSetup) checkRoles() error {
	urls := []string{s.plan.self.URL()}
	d, err := datanode.New(s.plan.dataNodeConfig(s.record, urls))
	if err != nil {
		return err
	}
	n, err := s.plan.newNameNode(s.record, urls)
	if err != nil || s.plan.wasRemoved() {
		return cmp.Or(err, d.Check())
	}
	return cmp.Or(d.Check(), n.Check())
}
