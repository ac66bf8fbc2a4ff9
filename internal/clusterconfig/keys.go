package clusterconfig

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The roles of the nodes that report local values.
const (
	NameNode = "namenode"
	Server   = "server" // 'dfs server', which runs a gateway
)

// Key is a setting of the cluster.
type Key struct {
	Name    string
	Default string // as Parse returns it
	Help    string
	Role    string // of the nodes that work by it

	kind kind
	// safety ranks values: the highest deletes least. It is nil for a setting that is per server.
	safety func(number int64) int64
	// least is the shortest duration that the cluster accepts; with zeroIsOff it accepts 0, too.
	// Local values may be shorter, as tests need them.
	least     time.Duration
	zeroIsOff bool
	most      int64 // the highest count; 0 for maxCount
	// sticky values become the cluster's when the last node that had them drops them or leaves.
	sticky bool
	// keeps ranks the values of a setting by which the cluster destroys something: the highest keeps most.
	keeps func(number int64) int64
}

func larger(n int64) int64  { return n }
func smaller(n int64) int64 { return -n }

func largerOrNever(n int64) int64 {
	if n == 0 {
		return math.MaxInt64
	}
	return n
}

// The settings of the cluster.
var (
	Address = &Key{
		Name: "address", Default: None, Role: Server, kind: hostList,
		Help: "up to 8 comma-separated names and IP addresses that all servers share; their certificates have them",
	}
	Audit = &Key{
		Name: "audit", Default: "false", Role: NameNode, kind: boolean, safety: larger, sticky: true,
		Help: "whether every NameNode keeps an audit log, in its audit-file or else in the directory of its server; a separate NameNode uses its meta-dir",
	}
	AuditSize = &Key{
		Name: "audit-size", Default: "64MiB", Role: NameNode, kind: size, safety: larger, sticky: true, keeps: larger,
		Help: "size at which the audit log of a NameNode is rotated; eight old files are kept",
	}
	BackupCompress = &Key{
		Name: "backup-compress", Default: "true", Role: NameNode, kind: boolean,
		Help: "whether scheduled backups of the namespace are compressed",
	}
	BackupInterval = &Key{
		Name: "backup-interval", Default: "1h", Role: NameNode, kind: duration, least: time.Second, zeroIsOff: true, keeps: largerOrNever,
		Help: "how often each NameNode writes a backup of the namespace; 0 for never",
	}
	BackupKeep = &Key{
		Name: "backup-keep", Default: "24", Role: NameNode, kind: count, safety: larger, sticky: true, keeps: larger,
		Help: "how many backups each NameNode keeps",
	}
	Balance = &Key{
		Name: "balance", Default: "true", Role: NameNode, kind: boolean, safety: smaller,
		Help: "whether chunks move from fuller DataNodes and disks to emptier ones",
	}
	ChunkSize = &Key{
		Name: "chunk-size", Default: formatSize(dfs.DefaultChunkSize), Role: NameNode, kind: size,
		Help: "size of the chunks of new large files, from 4MiB to 32MiB; larger ones need less memory on the NameNodes",
	}
	DownAfter = &Key{
		Name: "down-after", Default: "20s", Role: NameNode, kind: duration, safety: larger, least: time.Second,
		Help: "time without a heartbeat after which a DataNode counts as down",
	}
	EncryptTraffic = &Key{
		Name: "encrypt-traffic", Default: "true", Role: NameNode, kind: boolean, safety: larger,
		Help: "whether a cluster of servers sends chunks over TLS",
	}
	FinalizeAfter = &Key{
		Name: "finalize-after", Default: "1d", Role: NameNode, kind: duration, safety: largerOrNever, least: time.Second, zeroIsOff: true, keeps: largerOrNever,
		Help: "time after an upgrade at which the feature level is raised; 0 for 'dfs admin upgrade finalize' only",
	}
	ForgetAfter = &Key{
		Name: "forget-after", Default: "7d", Role: NameNode, kind: duration, safety: largerOrNever, least: time.Second, zeroIsOff: true, keeps: largerOrNever,
		Help: "how long a DataNode must be down, with all its chunks re-replicated, before it is forgotten; 0 for never",
	}
	GatewayAudit = &Key{
		Name: "gateway-audit", Default: "false", Role: Server, kind: boolean, safety: larger, sticky: true,
		Help: "whether every server logs the requests to its gateway, in its audit-file or else in its directory",
	}
	MaxRetention = &Key{
		Name: "max-retention", Default: formatDuration(dfs.MaxRetentionDays * day), Role: NameNode, kind: duration, safety: larger, least: time.Second,
		Help: "longest retention that object lock may be asked for",
	}
	ReclaimGrace = &Key{
		Name: "reclaim-grace", Default: "1m", Role: NameNode, kind: duration, safety: larger, zeroIsOff: true, keeps: larger,
		Help: "how long chunks of deleted files are kept for open readers; those that a namespace backup needs stay longer while there is space",
	}
	RecodeAfter = &Key{
		Name: "recode-after", Default: "1h", Role: NameNode, kind: duration, safety: larger, least: time.Second,
		Help: "how long a DataNode must be down before coded files that need it are re-encoded",
	}
	S3ACLs = &Key{
		Name: "s3-acls", Default: "false", Role: Server, kind: boolean,
		Help: "whether new buckets get the ownership ObjectWriter, so that the ACLs of their objects count",
	}
	S3CORSOrigins = &Key{
		Name: "s3-cors-origins", Default: None, Role: Server, kind: origins,
		Help: "comma-separated origins whose web pages may use the buckets that have no CORS rules; * for all, as at MinIO",
	}
	S3Domain = &Key{
		Name: "s3-domain", Default: None, Role: Server, kind: hostName,
		Help: "S3 also serves requests to BUCKET.DOMAIN; none for buckets in the path only",
	}
	S3Region = &Key{
		Name: "s3-region", Default: None, Role: Server, kind: word,
		Help: "region that S3 requests must be signed for; none accepts any",
	}
	S3Root = &Key{
		Name: "s3-root", Default: dfs.BucketsDir, Role: Server, kind: directory,
		Help: "directory of the cluster that holds the buckets; changing it moves none of them",
	}
	S3TrimLeadingSlash = &Key{
		Name: "s3-trim-leading-slash", Default: "false", Role: Server, kind: boolean,
		Help: "whether S3 drops the slashes at the start of a key, as MinIO does",
	}
	ShardsPerServer = &Key{
		Name: "shards-per-server", Default: "1", Role: NameNode, kind: count, safety: smaller, most: dfs.MaxShardsPerNode,
		Help: "how many shards of a stripe one server may keep, on different disks; with 2, three servers store 4+2",
	}
	SnapshotSelfService = &Key{
		Name: "snapshot-self-service", Default: "true", Role: NameNode, kind: boolean,
		Help: "whether a key may read a directory that it may write to in the snapshots of directories above",
	}
	TrashExpiry = &Key{
		Name: "trash-expiry", Default: "1d", Role: NameNode, kind: duration, safety: larger, least: time.Second, sticky: true, keeps: larger,
		Help: "how long items in the trash can be restored",
	}
	TrimDelay = &Key{
		Name: "trim-delay", Default: "10s", Role: NameNode, kind: duration, safety: larger, least: time.Second,
		Help: "how long an excess replica is kept before it is removed",
	}
	UndoInterval = &Key{
		Name: "undo-interval", Default: "1h", Role: NameNode, kind: duration, least: time.Second, zeroIsOff: true,
		Help: "how often the leader takes an undo snapshot of /, from which admins can restore deleted data; 0 deletes them and takes none",
	}
	UndoKeep = &Key{
		Name: "undo-keep", Default: "24", Role: NameNode, kind: count, safety: larger, most: dfs.MaxKept,
		Help: "how many undo snapshots are kept while there is space",
	}
	UploadExpiry = &Key{
		Name: "upload-expiry", Default: "1h", Role: NameNode, kind: duration, safety: larger, least: 2 * time.Minute,
		Help: "how long an upload is kept without a keepalive",
	}
	Voters = &Key{
		Name: "voters", Default: "3", Role: Server, kind: count, safety: larger, most: maxVoters, sticky: true,
		Help: "how many servers vote; the --voters of a server counts as its own value",
	}
)

// Keys are all settings of the cluster, by name.
var Keys = []*Key{
	Address, Audit, AuditSize, BackupCompress, BackupInterval, BackupKeep, Balance, ChunkSize, DownAfter, EncryptTraffic, FinalizeAfter, ForgetAfter,
	GatewayAudit, MaxRetention, ReclaimGrace, RecodeAfter, S3ACLs, S3CORSOrigins, S3Domain, S3Region, S3Root, S3TrimLeadingSlash, ShardsPerServer, SnapshotSelfService,
	TrashExpiry, TrimDelay, UndoInterval, UndoKeep, UploadExpiry, Voters,
}

// OfMachine are the other settings, by the section of the config file. They name addresses, files
// and resources of one machine, or depend on its hardware and network.
var OfMachine = map[string][]string{
	"namenode": strings.Fields(`addr adopt-secret advertise allow-link-local audit-file backup-dir dashboard-url disk-timeout
		election-timeout heartbeat heartbeat-timeout id insecure join log-format log-level master-key memory meta-dir peers raft-addr
		raft-advertise secret-file snapshot-interval snapshot-threshold suspect-after tls-cert tls-key trailing-logs trusted-proxy`),
	"datanode": strings.Fields(`addr allow-link-local cache data-dir heartbeat id insecure log-format log-level master-key memory namenode
		rack repair-share reserve scrub-interval scrub-rate secret-file self trash-keep`),
	"gateway": strings.Fields(`audit-file cluster disks-encrypted insecure log-format log-level metrics namenodes s3 secret-file
		sftp sftp-host-key sftp-root timeout tls-cert tls-key trusted-proxy webdav webdav-root`),
}

// Lookup returns the setting of the cluster that has a name. Errors: dfs.Invalid, which says where
// a setting of a machine belongs.
func Lookup(name string) (*Key, error) {
	var similar []string
	plain := strings.ReplaceAll(strings.ToLower(name[strings.LastIndex(name, ".")+1:]), "_", "-")
	for _, key := range Keys {
		if key.Name == name {
			return key, nil
		}
		if len(plain) > 2 && (strings.Contains(key.Name, plain) || strings.HasPrefix(plain, key.Name)) {
			similar = append(similar, key.Name)
		}
	}
	hint := "'dfs admin config ls' lists those of the cluster"
	if similar != nil {
		hint = "did you mean " + strings.Join(similar, " or ") + "?"
	}
	for _, section := range []string{"namenode", "datanode", "gateway"} {
		if slices.Contains(OfMachine[section], name) {
			return nil, dfs.Errorf(dfs.Invalid, "%s is a setting of each machine, under %s in its config file; %s", name, section, hint)
		}
	}
	return nil, dfs.Errorf(dfs.Invalid, "there is no setting %.40q; %s", name, hint)
}
