package protocol

import (
	"net/http"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Words for the columns of the table below: methods, servers, bodies, answers and
// queries.
const (
	get, put, post, remove = http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete

	nameNode, dataNode, everyone = dfs.RoleNameNode, dfs.RoleDataNode, dfs.Role("")

	noBody        = 0
	smallBody     = 64 << 10       // a path or two and some numbers
	attributeBody = 512 << 10      // dfs.MaxAttributeBytes, each escaped
	batchBody     = 1<<20 + 16<<10 // 64 chunks of 16 KiB, and what is said of them
	commitBody    = 32 << 20       // MaxChunksPerFile chunks with 16 node IDs each do not fit; with 3 they do
	scrubBody     = 2 << 20        // MaxScrubChunks IDs
	heartbeatBody = 8 << 20        // MaxChunksPerReport IDs in each list
	inventoryBody = 64 << 20       // the short heartbeat: a full inventory in one list
)

var (
	smallAnswer = Answer{Bytes: 64 << 10} // a chunk, or one daemon about itself
	usualAnswer = Answer{Bytes: 1 << 20}
	largeAnswer = Answer{Bytes: 8 << 20}  // what of all DataNodes, orders of MaxOrderChunks, or MaxChunksPerReport chunks
	longAnswer  = Answer{Bytes: 32 << 20} // all DataNodes with their disks, or all events
	rawAnswer   = Answer{}                // no JSON: whoever reads it knows how long it may be

	noQuery    = Parameters{}
	staleQuery = Parameters{QueryConsistency}
	inodeQuery = Parameters{QueryPath, QueryInode, QueryConsistency}
	pathQuery  = Parameters{QueryPath, QueryConsistency}
)

// The table: each route and all that is to be known of it, in the order of Route's
// fields. Routes has them, too.
var (
	CreateFile     = Route{post, "/files", nameNode, Write, LeaderOnly, ClientClass, smallBody, largeAnswer, noQuery, Short | Harmless}
	PutFile        = Route{put, "/files", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Slow}
	GetFile        = Route{get, "/files", nameNode, Read, Linearizable, ClientClass, noBody, Answer{256 << 20, "chunks", dfs.MaxExtents}, Parameters{QueryPath, QueryInode, QueryOffset, QueryLimit, QueryConsistency}, 0}
	DeleteFile     = Route{remove, "/files", nameNode, Write, LeaderOnly, ClientClass, noBody, usualAnswer, Parameters{QueryPath, QueryRecursive}, Short}
	AddChunks      = Route{post, "/uploads/{id}/chunks", nameNode, Write, LeaderOnly, ClientClass, smallBody, largeAnswer, noQuery, Harmless}
	CommitUpload   = Route{post, "/uploads/{id}/commit", nameNode, Write, LeaderOnly, ClientClass, commitBody, usualAnswer, noQuery, Slow}
	FindHolders    = Route{post, "/uploads/{id}/holders", nameNode, Write, LeaderOnly, ClientClass, commitBody, Answer{256 << 20, "chunks", dfs.MaxChunksPerFile}, noQuery, Slow | Harmless}
	ExamineChunk   = Route{post, "/uploads/{id}/examine", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Slow | Harmless}
	ClaimChunk     = Route{post, "/uploads/{id}/claim", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Slow | Harmless}
	AbortUpload    = Route{remove, "/uploads/{id}", nameNode, Write, LeaderOnly, ClientClass, noBody, usualAnswer, noQuery, 0}
	Stat           = Route{get, "/stat", nameNode, Read, Linearizable, ClientClass, noBody, usualAnswer, inodeQuery, 0}
	List           = Route{get, "/list", nameNode, Read, Linearizable, ClientClass, noBody, Answer{64 << 20, "entries", MaxListLimit}, Parameters{QueryPath, QueryCursor, QueryLimit, QueryConsistency}, 0}
	Mkdir          = Route{post, "/mkdir", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	Rename         = Route{post, "/rename", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	SetReplication = Route{post, "/replication", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	ListNodes      = Route{get, "/nodes", nameNode, Node, Linearizable, ClientClass, noBody, Answer{32 << 20, "nodes", 1 << 16}, staleQuery, 0}
	Delete         = Route{post, "/delete", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	Copy           = Route{post, "/copy", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	SetAttributes  = Route{post, "/attributes", nameNode, Write, LeaderOnly, ClientClass, attributeBody, usualAnswer, noQuery, Short}
	Symlink        = Route{post, "/symlink", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	Link           = Route{post, "/link", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	WriteFile      = Route{post, "/write", nameNode, Write, LeaderOnly, ClientClass, commitBody, usualAnswer, noQuery, Slow}
	SetQuota       = Route{post, "/quota", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	AddSnapshot    = Route{post, "/snapshots", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	RemoveSnapshot = Route{post, "/snapshots/remove", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	SetSchedule    = Route{post, "/snapshots/schedule", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	ReportOffsite  = Route{post, "/offsite", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	GetSettings    = Route{get, "/settings", nameNode, Read, Linearizable, ClientClass, noBody, Answer{8 << 20, "quotas", MaxListLimit}, Parameters{QueryPath, QueryCursor, QueryConsistency}, 0}
	ListAliases    = Route{get, "/aliases", nameNode, Read, Linearizable, ClientClass, noBody, Answer{8 << 20, "aliases", MaxListLimit}, GetSettings.Query, 0}
	Restore        = Route{post, "/trash/restore", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	EmptyTrash     = Route{post, "/trash/empty", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	TakeLease      = Route{post, "/leases", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	RenewLease     = Route{post, "/leases/renew", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	EndLease       = Route{post, "/leases/end", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	Pin            = Route{post, "/pins", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	Unpin          = Route{post, "/pins/remove", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	ListTree       = Route{get, "/tree", nameNode, Read, Linearizable, ClientClass, noBody, List.Answer, Parameters{QueryPath, QueryPrefix, QueryDelimiter, QueryCursor, QueryLimit, QueryConsistency}, 0}
	GetUsage       = Route{get, "/usage", nameNode, Read, Linearizable, ClientClass, noBody, usualAnswer, pathQuery, 0}
	ListTrash      = Route{get, "/trash", nameNode, Read, Linearizable, ClientClass, noBody, Answer{8 << 20, "items", MaxListLimit}, Parameters{QueryPath, QueryAll, QueryCursor, QueryConsistency}, 0}
	ListLocks      = Route{get, "/locks", nameNode, Read, Linearizable, ClientClass, noBody, Answer{64 << 20, "locks", MaxListLimit}, pathQuery, 0}
	GetLevel       = Route{get, "/level", nameNode, Known, Linearizable, ClientClass, noBody, smallAnswer, staleQuery, 0}
	GetBucket      = Route{get, "/bucket", nameNode, Read, Linearizable, ClientClass, noBody, usualAnswer, pathQuery, 0}
	SetBucket      = Route{post, "/bucket", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	GetObject      = Route{get, "/object", nameNode, Read, Linearizable, ClientClass, noBody, largeAnswer, Parameters{QueryPath, QueryKey, QueryVersion, QueryContent, QueryConsistency}, 0}
	UpdateObject   = Route{post, "/object", nameNode, Write, LeaderOnly, ClientClass, attributeBody, usualAnswer, noQuery, Short}
	DeleteObject   = Route{post, "/object/delete", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Short}
	ListObjects    = Route{get, "/objects", nameNode, Read, Linearizable, ClientClass, noBody, Answer{64 << 20, "objects", MaxListLimit}, Parameters{QueryPath, QueryPrefix, QueryDelimiter, QueryVersions, QueryLimit, QueryConsistency}, 0}
	// These are for access to buckets, S3 credentials and webhooks.
	CreateBucket     = Route{post, "/buckets/create", nameNode, Write, LeaderOnly, ClientClass, attributeBody, usualAnswer, noQuery, 0}
	GetBucketAccess  = Route{get, "/buckets/access", nameNode, Read, Linearizable, ClientClass, noBody, usualAnswer, Parameters{QueryPath, QuerySetting, QueryConsistency}, 0}
	SetBucketAccess  = Route{post, "/buckets/access", nameNode, Write, LeaderOnly, ClientClass, attributeBody, usualAnswer, noQuery, 0}
	ImportKey        = Route{post, "/keys/import", nameNode, Admin, LeaderOnly, WaitingClass, batchBody, usualAnswer, noQuery, Slow}
	GetKeyPolicy     = Route{get, "/keys/{id}/policy", nameNode, Admin, Linearizable, ClientClass, noBody, usualAnswer, staleQuery, 0}
	ListCredentials  = Route{get, "/credentials", nameNode, Admin, Linearizable, ClientClass, noBody, Answer{8 << 20, "credentials", 1 << 16}, staleQuery, 0}
	RemoveCredential = Route{post, "/credentials/remove", nameNode, Admin, LeaderOnly, WaitingClass, smallBody, usualAnswer, noQuery, Slow}
	GetSigners       = Route{get, "/credentials/signers", nameNode, Known, Linearizable, ClientClass, noBody, usualAnswer, Parameters{QueryAccessKey, QueryConsistency}, 0}
	ListWebhooks     = Route{get, "/webhooks", nameNode, Admin, Linearizable, ClientClass, noBody, usualAnswer, staleQuery, 0}
	SetWebhook       = Route{post, "/webhooks", nameNode, Admin, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, 0}
	RemoveWebhook    = Route{post, "/webhooks/remove", nameNode, Admin, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, 0}
	// Events is a stream of server-sent events. NextEvents is the same in pages, and waits a second for one.
	Events     = Route{get, "/events", nameNode, Read, LeaderOnly, ClientClass, noBody, rawAnswer, Parameters{QueryPath, QuerySince}, 0}
	NextEvents = Route{get, "/events/page", nameNode, Read, LeaderOnly, ClientClass, noBody, Answer{8 << 20, "events", MaxEvents}, Events.Query, 0}
	// These serve mounts. They name things by the inode of a directory.
	GetInode      = Route{get, "/inodes", nameNode, Read, Linearizable, ClientClass, noBody, usualAnswer, Parameters{QueryDir, QueryPath, QueryInode, QueryConsistency}, 0}
	ListInodes    = Route{get, "/inodes/list", nameNode, Read, Linearizable, ClientClass, noBody, Answer{8 << 20, "inodes", MaxListLimit}, Parameters{QueryDir, QueryPath, QueryCursor, QueryConsistency}, 0}
	Invalidations = Route{get, "/inodes/changes", nameNode, Read, Linearizable, ClientClass, noBody, Answer{8 << 20, "changes", MaxInvalidations}, Parameters{QueryDir, QuerySince, QueryWait, QueryConsistency}, 0}
	MakeNode      = Route{post, "/inodes/make", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, 0}
	LinkName      = Route{post, "/inodes/link", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, 0}
	RemoveName    = Route{post, "/inodes/remove", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, 0}
	MoveName      = Route{post, "/inodes/move", nameNode, Write, LeaderOnly, ClientClass, smallBody, largeAnswer, noQuery, 0}
	ChangeNode    = Route{post, "/inodes/attributes", nameNode, Write, LeaderOnly, ClientClass, attributeBody, usualAnswer, noQuery, 0}
	KeepOpen      = Route{post, "/inodes/open", nameNode, Write, LeaderOnly, ClientClass, batchBody, usualAnswer, noQuery, 0}
	LockFile      = Route{post, "/inodes/lock", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, 0}
	// ReportUnreachable is a client's word that it cannot reach DataNodes.
	ReportUnreachable = Route{post, "/nodes/unreachable", nameNode, Read, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, 0}
	ListKept          = Route{get, "/cluster/kept", nameNode, Admin, Linearizable, ClientClass, noBody, Answer{32 << 20, "chunks", MaxKept}, Parameters{QueryCursor, QueryLimit, QueryConsistency}, 0}
	Fsck              = Route{get, "/fsck", nameNode, Admin, Linearizable, WaitingClass, noBody, Answer{32 << 20, "problems", MaxProblems}, staleQuery, 0}
	GetLeader         = Route{get, "/leader", nameNode, Known, AnyNode, ProbeClass, noBody, usualAnswer, noQuery, 0}

	GetStatus    = Route{get, "/status", nameNode, Monitor, AnyNode, WaitingClass, noBody, longAnswer, Parameters{QueryOwn}, Slow}
	GetHistory   = Route{get, "/events/cluster", nameNode, Monitor, AnyNode, WaitingClass, noBody, longAnswer, Parameters{QuerySince}, Slow}
	MemberStatus = Route{get, "/status/member", nameNode, NameNode, AnyNode, NodeClass, noBody, longAnswer, Parameters{QuerySince}, 0}

	Heartbeat = Route{post, "/heartbeat", nameNode, DataNode, LeaderOnly, NodeClass, inventoryBody, largeAnswer, noQuery, Lenient}
	Announce  = Route{post, "/cluster/announce", nameNode, NameNode, LeaderOnly, NodeClass, smallBody, usualAnswer, noQuery, Lenient}

	// The policy routes look at all files. FindStripe is for a DataNode that reconstructs a chunk for a reader.
	GetPolicy  = Route{get, "/policy", nameNode, Read, LeaderOnly, WaitingClass, noBody, usualAnswer, Parameters{QueryPath}, Slow}
	SetPolicy  = Route{post, "/policy", nameNode, Write, LeaderOnly, WaitingClass, smallBody, usualAnswer, noQuery, Slow}
	FindStripe = Route{post, "/stripes", nameNode, DataNode, LeaderOnly, NodeClass, smallBody, usualAnswer, noQuery, Lenient | Harmless}

	DrainNode     = Route{post, "/nodes/drain", nameNode, Admin, LeaderOnly, ProbeClass, smallBody, usualAnswer, noQuery, 0}
	UndrainNode   = Route{post, "/nodes/undrain", nameNode, Admin, LeaderOnly, ProbeClass, smallBody, usualAnswer, noQuery, 0}
	ForgetNode    = Route{post, "/nodes/forget", nameNode, Admin, LeaderOnly, ProbeClass, smallBody, usualAnswer, noQuery, 0}
	DropKept      = Route{post, "/cluster/kept", nameNode, Admin, LeaderOnly, ProbeClass, smallBody, usualAnswer, noQuery, 0}
	JoinCluster   = Route{post, "/cluster/join", nameNode, Admin, LeaderOnly, WaitingClass, smallBody, usualAnswer, noQuery, Slow}
	RemoveMember  = Route{post, "/cluster/remove", nameNode, Admin, LeaderOnly, WaitingClass, smallBody, usualAnswer, noQuery, Slow}
	TransferLead  = Route{post, "/cluster/transfer", nameNode, Admin, LeaderOnly, WaitingClass, smallBody, usualAnswer, noQuery, Slow}
	Readdress     = Route{post, "/cluster/readdress", nameNode, Admin, LeaderOnly, WaitingClass, smallBody, usualAnswer, noQuery, Slow}
	GetUpgrade    = Route{get, "/cluster/upgrade", nameNode, Monitor, LeaderOnly, WaitingClass, noBody, largeAnswer, noQuery, Slow}
	Finalize      = Route{post, "/cluster/upgrade", nameNode, Admin, LeaderOnly, WaitingClass, smallBody, largeAnswer, noQuery, Slow}
	TakeSnapshot  = Route{post, "/cluster/snapshot", nameNode, Admin, AnyNode, WaitingClass, smallBody, usualAnswer, noQuery, Slow}
	BackupCluster = Route{get, "/cluster/backup", nameNode, Admin, AnyNode, WaitingClass, noBody, rawAnswer, Parameters{QueryAtLeast, QueryLeader}, 0}

	Whoami       = Route{get, "/whoami", nameNode, Known, Linearizable, ClientClass, noBody, usualAnswer, staleQuery, 0}
	ListKeys     = Route{get, "/keys", nameNode, Own, Linearizable, ClientClass, noBody, Answer{256 << 20, "keys", 1 << 16}, staleQuery, 0}
	RevealKey    = Route{get, "/keys/{id}/secret", nameNode, Own, Linearizable, ClientClass, noBody, usualAnswer, staleQuery, 0}
	AddKey       = Route{post, "/keys", nameNode, Own, LeaderOnly, WaitingClass, smallBody, usualAnswer, noQuery, Slow}
	RenewKey     = Route{post, "/keys/renew", nameNode, Own, LeaderOnly, WaitingClass, smallBody, usualAnswer, noQuery, Slow}
	RemoveKey    = Route{post, "/keys/remove", nameNode, Own, LeaderOnly, WaitingClass, smallBody, usualAnswer, noQuery, Slow}
	ChangeGrants = Route{post, "/keys/grants", nameNode, Own, LeaderOnly, WaitingClass, smallBody, usualAnswer, noQuery, Slow}

	// Enroll is judged by its handler: by the key of the connection, and the join string.
	Enroll         = Route{post, "/cluster/enroll", nameNode, Joining, LeaderOnly, ProbeClass, smallBody, usualAnswer, noQuery, Lenient | Harmless}
	AllowNode      = Route{post, "/nodes/allow", nameNode, Admin, LeaderOnly, WaitingClass, smallBody, usualAnswer, noQuery, Slow}
	RevokeNode     = Route{post, "/nodes/revoke", nameNode, Admin, LeaderOnly, WaitingClass, smallBody, usualAnswer, noQuery, Slow}
	GetSecurity    = Route{get, "/cluster/security", nameNode, Admin, LeaderOnly, WaitingClass, noBody, largeAnswer, noQuery, Slow}
	Require        = Route{post, "/cluster/security", nameNode, Admin, LeaderOnly, WaitingClass, smallBody, usualAnswer, noQuery, Slow}
	MemberSecurity = Route{get, "/cluster/security/member", nameNode, NameNode, AnyNode, NodeClass, noBody, usualAnswer, Parameters{QueryAtLeast}, 0}
	UseSecret      = Route{post, "/cluster/secret/use", nameNode, Admin, LeaderOnly, WaitingClass, smallBody, usualAnswer, noQuery, Slow}
	DropSecret     = Route{post, "/cluster/secret/drop", nameNode, Admin, LeaderOnly, WaitingClass, smallBody, usualAnswer, noQuery, Slow}
	AddToken       = Route{post, "/cluster/tokens", nameNode, Admin, LeaderOnly, ProbeClass, smallBody, usualAnswer, noQuery, 0}
	ListTokens     = Route{get, "/cluster/tokens", nameNode, Admin, Linearizable, ClientClass, noBody, usualAnswer, staleQuery, 0}
	RevokeToken    = Route{post, "/cluster/tokens/revoke", nameNode, Admin, LeaderOnly, ProbeClass, smallBody, usualAnswer, noQuery, 0}
	// RedeemToken is authorized by its handler, by the token in its body.
	RedeemToken = Route{post, "/cluster/tokens/redeem", nameNode, Public, LeaderOnly, WaitingClass, 1 << 10, usualAnswer, noQuery, Lenient | Harmless}
	CheckStop   = Route{get, "/cluster/stop-check", nameNode, Admin, Linearizable, WaitingClass, noBody, usualAnswer, Parameters{QueryNodes, QueryDown, QueryConsistency}, Slow}
	// NodeMetrics and NodeHealth ask a DataNode for the holder of a key: DataNodes know no keys.
	NodeMetrics = Route{get, "/nodes/{id}/metrics", nameNode, Monitor, AnyNode, WaitingClass, noBody, Answer{Bytes: 4 << 20}, noQuery, 0}
	NodeHealth  = Route{get, "/nodes/{id}/health", nameNode, Monitor, AnyNode, WaitingClass, noBody, smallAnswer, noQuery, 0}

	// PutChunk has the chunk as its body; its own limits hold.
	PutChunk = Route{put, "/chunks/{id}", dataNode, Write, AnyNode, ClientClass, noBody, smallAnswer, noQuery, Proven}
	// GetChunk also answers HEAD.
	GetChunk = Route{get, "/chunks/{id}", dataNode, Read, AnyNode, ClientClass, noBody, rawAnswer, noQuery, 0}
	// DeleteChunk is refused: the leader orders what is deleted.
	DeleteChunk = Route{remove, "/chunks/{id}", dataNode, Node, AnyNode, NodeClass, noBody, smallAnswer, noQuery, 0}
	StatChunks  = Route{post, "/chunks/stat", dataNode, Node, AnyNode, NodeClass, heartbeatBody, largeAnswer, noQuery, Proven}
	// Assemble is for compaction. Like the other calls that only the leader makes for an admin, it needs a ticket to inspect.
	Assemble = Route{post, "/assemble", dataNode, Admin, AnyNode, NodeClass, heartbeatBody, smallAnswer, noQuery, Harmless | Proven}
	// ChunkContents has a node decompress and hash chunks that are about to be committed.
	ChunkContents = Route{post, "/chunks/content", dataNode, Node, AnyNode, NodeClass, smallBody, usualAnswer, noQuery, Proven}
	// VerifyChunk tells a node that its replica looked bad to a reader. The node
	// reads it again in its own time and believes only what it finds itself.
	VerifyChunk = Route{post, "/chunks/{id}/verify", dataNode, Read, AnyNode, ClientClass, noBody, smallAnswer, noQuery, Proven}

	Health  = Route{get, "/health", everyone, Public, AnyNode, ProbeClass, noBody, smallAnswer, noQuery, 0}
	Ready   = Route{get, "/ready", everyone, Public, AnyNode, ProbeClass, noBody, smallAnswer, noQuery, 0}
	Metrics = Route{get, "/metrics", everyone, Monitor, AnyNode, ProbeClass, noBody, Answer{Bytes: 4 << 20}, noQuery, 0}
	// Identity says which process answers; Reach has it dial another one.
	Identity       = Route{get, "/identity", everyone, Node, AnyNode, ProbeClass, noBody, smallAnswer, noQuery, Proven}
	Reach          = Route{post, "/reach", everyone, NameNode, AnyNode, ProbeClass, smallBody, smallAnswer, noQuery, Lenient | Proven}
	BatchIDs       = Route{post, "/batch/ids", nameNode, Write, LeaderOnly, ClientClass, smallBody, usualAnswer, noQuery, Framed}
	BatchPut       = Route{post, "/batch/put", nameNode, Write, LeaderOnly, ClientClass, batchBody, usualAnswer, noQuery, Framed | Slow}
	BatchGet       = Route{post, "/batch/get", nameNode, Read, Linearizable, ClientClass, batchBody, largeAnswer, staleQuery, Framed}
	BatchStat      = Route{post, "/batch/stat", nameNode, Read, Linearizable, ClientClass, batchBody, usualAnswer, staleQuery, Framed}
	BatchTree      = Route{post, "/batch/tree", nameNode, Read, Linearizable, ClientClass, batchBody, largeAnswer, staleQuery, Framed}
	BatchList      = Route{post, "/batch/list", nameNode, Read, Linearizable, ClientClass, batchBody, largeAnswer, staleQuery, Framed}
	BatchPutObject = Route{post, "/batch/put-object", nameNode, Write, LeaderOnly, ClientClass, batchBody, usualAnswer, noQuery, Framed | Slow}
	BatchObject    = Route{post, "/batch/object", nameNode, Read, Linearizable, ClientClass, batchBody, largeAnswer, staleQuery, Framed}
	BatchObjects   = Route{post, "/batch/objects", nameNode, Read, Linearizable, ClientClass, batchBody, largeAnswer, staleQuery, Framed}
	// BatchChange carries requests to the Short routes.
	BatchChange = Route{post, "/batch/change", nameNode, Write, LeaderOnly, ClientClass, batchBody, largeAnswer, noQuery, Framed}
	// BatchChunks and BatchRead name their first chunk. Its ticket signs the request, so a
	// stranger is refused before the body.
	BatchChunks = Route{post, "/batch/chunks/{id}", dataNode, Write, AnyNode, ClientClass, batchBody, usualAnswer, noQuery, Framed | Proven}
	BatchRead   = Route{post, "/batch/read/{id}", dataNode, Read, AnyNode, ClientClass, smallBody, Answer{Bytes: batchBody}, noQuery, Framed}

	// With these an operator looks inside a daemon: see docs/troubleshooting.md.
	ListReplicas = Route{get, "/replicas", nameNode, Admin, Linearizable, WaitingClass, noBody, Answer{Bytes: 32 << 20}, Parameters{QueryPath, QueryChunks, QueryCursor, QueryConsistency}, Slow}
	GetLogLevel  = Route{get, "/debug/log-level", everyone, Admin, AnyNode, WaitingClass, noBody, smallAnswer, noQuery, Proven}
	SetLogLevel  = Route{post, "/debug/log-level", everyone, Admin, AnyNode, WaitingClass, smallBody, smallAnswer, noQuery, Harmless | Proven}
	About        = Route{get, "/debug/about", everyone, Admin, AnyNode, WaitingClass, noBody, usualAnswer, noQuery, Proven}
	RecentLog    = Route{get, "/debug/log", everyone, Admin, AnyNode, WaitingClass, noBody, Answer{Bytes: 2 << 20}, noQuery, 0}
	Profile      = Route{get, "/debug/pprof/{name}", everyone, Admin, AnyNode, WaitingClass, noBody, Answer{Bytes: 4 << 20}, Parameters{QuerySeconds, QueryDebug, QueryGC}, Private}
	BeginScrub   = Route{post, "/scrubs", dataNode, Admin, AnyNode, WaitingClass, scrubBody, usualAnswer, noQuery, Harmless | Proven}
	GetScrub     = Route{get, "/scrubs/{name}", dataNode, Admin, AnyNode, WaitingClass, noBody, usualAnswer, noQuery, Proven}
	StopScrubs   = Route{remove, "/scrubs", dataNode, Admin, AnyNode, WaitingClass, noBody, smallAnswer, noQuery, Harmless | Proven}
	FindPlaces   = Route{post, "/places", dataNode, Admin, AnyNode, WaitingClass, smallBody, Answer{Bytes: 4 << 20}, noQuery, Harmless | Proven}
	// A NameNode passes these on to a DataNode, as the routes above.
	NodeGetLogLevel = relayed(GetLogLevel)
	NodeSetLogLevel = relayed(SetLogLevel)
	NodeAbout       = relayed(About)
	NodeRecentLog   = relayed(RecentLog)
	NodeProfile     = relayed(Profile)
	NodeBeginScrub  = relayed(BeginScrub)
	NodeGetScrub    = relayed(GetScrub)
	NodeStopScrubs  = relayed(StopScrubs)
	NodeFindPlaces  = relayed(FindPlaces)

	// Bundle is several requests at once, from clients up to 0.5.0. Each needs
	// its own permission and follows its own rule.
	Bundle = Route{post, "/bundle", everyone, Public, AnyNode, ProbeClass, noBody, rawAnswer, noQuery, 0}
)

// relayed returns the route by which a NameNode makes a call to a DataNode for its caller.
func relayed(r Route) Route {
	r.Pattern, r.Server, r.Traits = "/nodes/{id}"+r.Pattern, nameNode, r.Traits&^Proven
	return r
}

// Routes returns every route.
func Routes() []Route {
	return []Route{
		CreateFile, PutFile, GetFile, DeleteFile, AddChunks, CommitUpload, FindHolders, ExamineChunk, ClaimChunk, AbortUpload, Stat,
		List, Mkdir, Rename, SetReplication, ListNodes, ReportUnreachable, ListKept, Fsck,
		Delete, Copy, SetAttributes, Symlink, SetQuota, AddSnapshot, RemoveSnapshot, Restore, EmptyTrash,
		TakeLease, RenewLease, EndLease, Pin, Unpin, ListTree, GetUsage, ListTrash, ListLocks, Events, NextEvents,
		Link, WriteFile, Assemble,
		GetLevel, GetBucket, SetBucket, GetObject, UpdateObject, DeleteObject, ListObjects, BatchPutObject, BatchObject, BatchObjects,
		GetPolicy, SetPolicy, FindStripe,
		GetInode, ListInodes, Invalidations, MakeNode, LinkName, RemoveName, MoveName, ChangeNode, KeepOpen, LockFile,
		GetStatus, GetHistory, MemberStatus,
		SetSchedule, ReportOffsite, GetSettings, ListAliases,
		GetLeader, Heartbeat, Announce, DrainNode, UndrainNode, ForgetNode, DropKept, JoinCluster,
		RemoveMember, TransferLead, Readdress, GetUpgrade, Finalize, TakeSnapshot, BackupCluster,
		CreateBucket, GetBucketAccess, SetBucketAccess, ImportKey, GetKeyPolicy, ListCredentials, RemoveCredential, GetSigners, ListWebhooks, SetWebhook, RemoveWebhook,
		Whoami, ListKeys, RevealKey, AddKey, RenewKey, RemoveKey, ChangeGrants,
		Enroll, AllowNode, RevokeNode, GetSecurity, Require, MemberSecurity, UseSecret, DropSecret, NodeMetrics, NodeHealth,
		AddToken, ListTokens, RevokeToken, RedeemToken, CheckStop,
		ListReplicas, GetLogLevel, SetLogLevel, About, RecentLog, Profile, BeginScrub, GetScrub, StopScrubs, FindPlaces,
		NodeGetLogLevel, NodeSetLogLevel, NodeAbout, NodeRecentLog, NodeProfile, NodeBeginScrub, NodeGetScrub, NodeStopScrubs, NodeFindPlaces,
		PutChunk, GetChunk, DeleteChunk, StatChunks, ChunkContents, VerifyChunk,
		BatchIDs, BatchPut, BatchGet, BatchStat, BatchList, BatchTree, BatchChange, BatchChunks, BatchRead,
		Health, Ready, Metrics, Identity, Reach, Bundle,
	}
}
