package roles

import (
	"cmp"
	"context"
	"os"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/namenode/backup/bucket"
	"github.com/dfs-go/dfs-go/server/machine"
	"github.com/dfs-go/dfs-go/server/roles/settings"
)

const nameNodeSynopsis = `
Run a NameNode.

Without -peers and -join it is a Raft group of one. Three form a group when they
are started with the same -peers and the same secret:
  -id nn1 -secret-file /etc/dfs/secret -peers nn1=host1:7000@https://host1:8000,nn2=...

  dfs namenode restore -help    restore a cluster from a backup
  dfs namenode recover -help    continue from one NameNode after losing the majority

SIGTERM or SIGINT stops it gracefully; a second signal makes it exit immediately.`

// LoadNameNode reads and checks the settings of a NameNode, and returns config completed with them. A host command
// presets config with its own decisions and defaults; a separate daemon passes the zero value. The returned Flags
// tell which settings were given, and where.
func (c *Loader) LoadNameNode(from Source, config namenode.Config) (namenode.Config, *settings.Flags, error) {
	config.SetDefaults()
	var id, peers, join, proxies string
	timing := cluster.DefaultTiming()
	f := newDaemonFlags(settings.NameNode, from, nameNodeSynopsis, "peers", "join", TrustedProxyFlag)
	f.StringVar(&id, "id", cmp.Or(string(config.ID), "nn1"), "`ID` in the Raft group; recorded in the meta-dir")
	f.StringVar(&config.Addr, "addr", cmp.Or(config.Addr, ":8000"), "`address` to serve HTTP on")
	f.StringVar(&config.MetaDir, "meta-dir", cmp.Or(config.MetaDir, "./meta"), "`directory` for the namespace, the log and the snapshots")
	f.StringVar(&config.RaftAddr, "raft-addr", config.RaftAddr, "`address` to listen on for Raft (default :7000; 127.0.0.1:7000 when alone)")
	f.StringVar(&config.RaftAdvertise, "raft-advertise", "", "`host:port` at which the other NameNodes reach -raft-addr (default: from -peers, or -raft-addr)")
	f.StringVar(&config.Advertise, "advertise", "", "base `URL` at which others reach -addr (default: from -peers, or http://localhost:PORT)")
	f.StringVar(&peers, "peers", "", "initial members of a new Raft group, the same on all: `id=raft_host:port@http_url,...`")
	f.StringVar(&join, "join", "", "comma-separated `URLs` of the NameNodes of an existing Raft group; this one waits until 'dfs admin join' adds it")
	f.DurationVar(&timing.HeartbeatTimeout, "heartbeat-timeout", timing.HeartbeatTimeout, "time without contact with the leader after which an election starts")
	f.DurationVar(&timing.ElectionTimeout, "election-timeout", timing.ElectionTimeout, "how long a candidate waits for votes")
	f.Uint64Var(&config.SnapshotThreshold, "snapshot-threshold", 0, "log entries between two snapshots (default: take one when the log has taken as long to apply as the last took to load or write)")
	f.DurationVar(&config.SnapshotInterval, "snapshot-interval", 30*time.Second, "how often to check whether a snapshot is due")
	f.Uint64Var(&config.TrailingLogs, "trailing-logs", 0, "log entries kept after a snapshot (default: all since the previous snapshot; with -snapshot-threshold, 5/4 of it and at least 10240)")
	f.DurationVar(&config.DiskTimeout, "disk-timeout", 10*time.Second, "the NameNode exits if a disk write takes longer than this")
	f.DurationVar(&config.HeartbeatInterval, "heartbeat", config.HeartbeatInterval, "interval of the DataNodes' heartbeats")
	f.DurationVar(&config.SuspectAfter, "suspect-after", config.SuspectAfter, "time without a heartbeat after which a DataNode gets no new chunks")
	f.StringVar(&config.BackupDir, "backup-dir", "", "`directory` for backups of the namespace, preferably on another machine's disk; or s3://BUCKET/PREFIX, with endpoint and key in the usual AWS_ variables or files (default: none)")
	f.Var(&config.Memory, "memory", "total memory `SIZE` of the process, like 512MiB; it sets the limits for requests and connections (default: GOMEMLIMIT, or half of what the machine or the cgroup has)")
	f.addAccessFlags("the secret of the cluster ('dfs secret new'), which SIGHUP reloads", &config.SecretFile, &config.Insecure, &config.AllowLinkLocal)
	f.BoolVar(&config.AdoptSecret, "adopt-secret", false, "replace a lost cluster secret with the one in -secret-file")
	f.StringVar(&config.DashboardURL, "dashboard-url", "", "`URL` at which browsers reach the dashboard; needed to sign in at an identity provider")
	f.StringVar(&config.CertFile, "tls-cert", "", "`file` with a certificate in PEM, for browsers that ask for a name in it; reloaded when it changes")
	f.StringVar(&config.KeyFile, "tls-key", "", "`file` with the key of that certificate")
	f.StringVar(&proxies, TrustedProxyFlag, "", TrustedProxyUsage)
	f.StringVar(&config.AuditFile, "audit-file", "", "`file` that gets a line of JSON for each request (default: none)")
	newKeyring := f.addMasterKeyFlag("the meta-dir, and encrypts the backups")
	for _, key := range localKeys(clusterconfig.NameNode) {
		f.Var(key.Flag(), key.Name, key.Help)
	}
	if err := f.parse(c.Stdout, c.Version); err != nil {
		return config, f.settings, err
	}
	if config.Memory == 0 {
		config.Memory = admission.DefaultMemory()
	}
	local := LocalSettings(f.settings)
	config.LocalSettings = func() *health.LocalSettings { return local }
	if err := setBackupShelf(&config); err != nil {
		if writesBackups(&config) {
			return config, f.settings, err
		}
		config.BackupDir = "" // backups are off, so an unusable bucket need not prevent the start
	}
	config.Join = arguments.SplitList(join)
	if join != "" && len(config.Join) == 0 { // as with -join ",": the NameNode would found a cluster of its own
		return config, f.settings, f.settings.Locate(arguments.Errorf("-join lists no NameNode"))
	}
	var err error
	if config.Keyring, err = newKeyring(); err != nil {
		return config, f.settings, err
	}
	if config.TrustedProxies, err = ParseProxies("-"+TrustedProxyFlag, proxies); err != nil {
		return config, f.settings, f.settings.Locate(err)
	}
	if peers != "" {
		if config.Peers, err = cluster.ParsePeers(peers); err != nil {
			return config, f.settings, f.settings.Locate(arguments.Errorf("-peers: %s", err))
		}
	}
	if err := checkNameNodeFlags(config, timing, id); err != nil {
		return config, f.settings, f.settings.Locate(err)
	}
	timing.LeaderLease = timing.HeartbeatTimeout * 3 / 4 // the same ratio as in cluster.DefaultTiming
	// Raft sends a message per commit timeout even when idle, so the timeout grows with the heartbeat timeout. It
	// stays at most 250 ms, since a change of keys waits for it.
	timing.CommitTimeout = max(timing.CommitTimeout, min(timing.HeartbeatTimeout/8, 250*time.Millisecond))
	config.ID = dfs.NodeID(id)
	config.Timing = timing
	config.Logger = c.roleLogger(from, f.settings, id, f.logLevel, f.logFormat)
	if err := shortenDayForTests(&config); err != nil {
		return config, f.settings, err
	}
	config.Now, err = wallClock(config.Logger)
	return config, f.settings, err
}

// writesBackups tells whether the NameNode's local settings leave backups on: a backup-interval of 0 turns them off.
func writesBackups(config *namenode.Config) bool {
	return config.LocalValues().Duration(clusterconfig.BackupInterval) > 0
}

// setBackupShelf sets config.BackupShelf, the store for backups, if -backup-dir names an S3 bucket. The bucket is
// opened here so that programs which import package namenode do not link the AWS SDK.
func setBackupShelf(config *namenode.Config) error {
	if !bucket.IsURL(config.BackupDir) {
		return nil
	}
	shelf, err := bucket.Options{AllowLinkLocal: config.AllowLinkLocal}.Open(context.Background(), config.BackupDir)
	if err != nil {
		return arguments.Errorf("-backup-dir: %s", err)
	}
	config.BackupShelf = shelf
	return nil
}

// checkNameNodeFlags validates the flags, each alone and against each other. The error names the flags.
func checkNameNodeFlags(config namenode.Config, timing cluster.Timing, id string) error {
	err := cmp.Or(
		CheckEach("-id", dfs.ParseNodeID, id),
		CheckEach("-addr", checkListen, config.Addr),
		CheckEach("-raft-addr", checkListen, config.RaftAddr),
		CheckEach("-raft-advertise", dfs.ParseHostPort, config.RaftAdvertise),
		CheckEach("-advertise", dfs.ParseBaseURL, config.Advertise),
		CheckEach("-join", dfs.ParseBaseURL, config.Join...),
	)
	if err != nil {
		return err
	}
	downAfter := config.LocalValues().Duration(clusterconfig.DownAfter)
	own := slices.IndexFunc(config.Peers, func(p cluster.Peer) bool { return p.ID == dfs.NodeID(id) })
	switch {
	case len(config.Peers) > 0 && own < 0:
		return arguments.Errorf("-peers does not list %s itself: give the same list to all, with -id %s in it", id, id)
	case own >= 0 && config.RaftAdvertise != "" && config.RaftAdvertise != config.Peers[own].RaftAddr:
		return arguments.Errorf("-raft-advertise is %s, and -peers says %s for %s: make them the same", config.RaftAdvertise, config.Peers[own].RaftAddr, id)
	case timing.HeartbeatTimeout < shortestTimeout:
		return arguments.Errorf("-heartbeat-timeout is %s and must be at least %s", timing.HeartbeatTimeout, shortestTimeout)
	case timing.ElectionTimeout < timing.HeartbeatTimeout:
		return arguments.Errorf("-election-timeout (%s) must not be shorter than -heartbeat-timeout (%s)", timing.ElectionTimeout, timing.HeartbeatTimeout)
	case config.TrailingLogs > 0 && config.TrailingLogs < config.SnapshotThreshold:
		return arguments.Errorf("-trailing-logs (%d) must not be less than -snapshot-threshold (%d)", config.TrailingLogs, config.SnapshotThreshold)
	case config.TrailingLogs > 0 && config.SnapshotThreshold == 0 && config.TrailingLogs < fewestSnapshotEntries:
		return arguments.Errorf("-trailing-logs (%d) must be at least %d, unless -snapshot-threshold is lower", config.TrailingLogs, fewestSnapshotEntries)
	case config.SuspectAfter <= config.HeartbeatInterval || downAfter <= config.SuspectAfter:
		return arguments.Errorf("-heartbeat (%s) must be shorter than -suspect-after (%s), and that shorter than -down-after (%s)", config.HeartbeatInterval, config.SuspectAfter, downAfter)
	}
	return nil
}

// fewestSnapshotEntries is the default number of log entries between two snapshots of a small namespace.
const fewestSnapshotEntries = 8192

// shortestTimeout is the shortest -heartbeat-timeout that Raft can keep to.
const shortestTimeout = 10 * time.Millisecond

// dayVariable sets the length of a day for lifecycle rules, in tests that run real processes.
const dayVariable = "DFS_TEST_DAY"

// shortenDayForTests applies machine.ShortenDay if dayVariable is set.
func shortenDayForTests(config *namenode.Config) error {
	text := os.Getenv(dayVariable)
	if text == "" {
		return nil
	}
	day, err := time.ParseDuration(text)
	if err != nil || day < time.Second {
		return arguments.Errorf("%s is %q and should be a duration of at least 1s; it is for tests only, so unset it", dayVariable, text)
	}
	machine.ShortenDay(config, day)
	config.Logger.Warn("LIFECYCLE RULES EXPIRE OBJECTS EARLY, which is for tests only", "variable", dayVariable, "day", day)
	return nil
}
