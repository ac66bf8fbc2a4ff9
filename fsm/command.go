package fsm

import (
	"reflect"

	"github.com/dfs-go/dfs-go/fsm/internal/roster"
	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Command is one change of the state. Encode turns it into a log entry.
type Command interface {
	code(*codec.Coder)
	apply(*transaction) (Result, error)
}

// number tells commands apart in the log.
type number = uint64

// kinds are the commands by their numbers, with the level that the state must have before
// one is proposed. Numbers are never changed or used again.
var kinds = [...]kind{
	1:  of[InitCluster](1),
	2:  of[Mkdir](1),
	3:  of[BeginUpload](1),
	4:  of[AddChunks](1),
	5:  of[Commit](1),
	6:  of[AbortUpload](1),
	7:  of[ExpireUploads](1),
	8:  of[Delete](1),
	9:  of[Rename](1),
	10: of[SetReplication](1),
	11: of[RegisterNode](1),
	12: of[Heartbeats](1),
	13: of[SetLiveness](1),
	14: of[SetService](1),
	15: of[Purge](1),
	16: of[SetMember](1),
	17: of[RemoveMember](1),
	18: of[ReserveChunks](1),
	19: of[PutFile](1),
	20: of[RaiseLevel](1), // raising the level itself needs none
	21: of[SeatMember](2),
	22: of[NoteProgress](2),
	23: of[ForgetNode](2),
	24: of[SweepNode](2),
	25: of[SettleNode](2),
	26: of[DropLost](2),
	27: of[AddKey](3),
	28: of[RenewKey](3),
	29: of[ResealKey](3),
	30: of[RemoveKey](3),
	31: of[ChangeGrants](3),
	32: of[EnrollNode](3),
	33: of[AllowNode](3),
	34: of[RevokeNode](3),
	35: of[AdvanceEpoch](3),
	36: of[UseSecret](3),
	37: of[DropSecret](3),
	38: of[RequireCredentials](3),
	39: of[Adopt](4),
	40: of[SetAttributes](4),
	41: of[Symlink](4),
	42: of[Copy](4),
	43: of[TakeSnapshot](4),
	44: of[DeleteSnapshot](4),
	45: of[Restore](4),
	46: of[EmptyTrash](4),
	47: of[SetQuota](4),
	48: of[TakeLease](4),
	49: of[RenewLease](4),
	50: of[EndLease](4),
	51: of[ExpireLease](4),
	52: of[Pin](4),
	53: of[Unpin](4),
	54: of[RenameWithTrash](6),
	55: of[Write](6),
	56: of[Compact](6),
	57: of[Flatten](6),
	58: of[Link](6),
	59: of[SetBucket](6),
	60: of[DeleteObject](6),
	61: of[UpdateObject](6),
	62: of[AddToken](6),
	63: of[RemoveToken](6),
	64: of[MarkServers](6),
	65: of[BeginStripe](7),
	66: of[SealStripe](7),
	67: of[DissolveStripe](7),
	68: of[DropStripe](7),
	69: of[ScheduleSnapshots](6),
	70: of[ReportOffsite](6),
	71: of[MakeNode](6),
	72: of[RemoveName](6),
	73: of[MoveName](6),
	74: of[ChangeNode](6),
	75: of[KeepOpen](6),
	76: of[LockFile](6),
	77: of[LinkName](6),
	78: of[CreateBucket](6),
	79: of[SetBucketAccess](6),
	80: of[ImportKey](6),
	81: of[RemoveCredential](6),
	82: of[ResealText](6),
	83: of[SetWebhook](6),
	84: of[RemoveWebhook](6),
	85: of[AcknowledgeEvents](6),
	86: of[RecordContents](7),
	87: of[ClaimChunk](7),
	88: of[FinishSave](8),
	89: of[ReclaimLocks](8),
	92: of[ExchangeNames](PosixLevel),
	96: of[RestoreVersion](8),
	97: of[RestoreSettings](8),
	98: of[RestoreKey](8),
	99: of[ReportOutcome](8),

	100: of[ApplyPolicy](8),
	101: of[beginUploadOwn](8),
	102: of[putFileOwn](8),
	103: of[NoteBackups](8),
	104: of[AdoptStripe](8),
	106: of[ReplaceStripe](8),

	117: of[AnnounceReads](8),
	121: of[TrashExpendable](8),
	126: of[EncryptTraffic](8),

	127: of[SetProvider](IdentityLevel),
	128: of[RemoveProvider](IdentityLevel),
	129: of[ChangeRule](IdentityLevel),
	130: of[ResealProvider](IdentityLevel),
	131: of[LogIn](IdentityLevel),
	132: of[AssumeRole](IdentityLevel),
	133: of[EndTemporary](IdentityLevel),
	134: of[ExpireTemporary](IdentityLevel),
	135: of[DisableKey](IdentityLevel),
	136: of[RemoveIdleWorkloads](dfs.WorkloadsLevel),

	140: of[OpenExclusiveSession](SessionLevel),

	143: of[Delegate](dfs.DelegationLevel),
	144: of[ApplyOperations](dfs.DelegationLevel),

	160: of[SetClock](dfs.ClockLevel),

	170: of[RequireEncryption](dfs.EncryptionLevel),

	175: of[SetConfig](dfs.ConfigLevel),

	180: of[SetMaintenance](dfs.ServerCareLevel),
}

// kind is what all commands of a number have in common.
type kind struct {
	level    uint64
	create   func() Command // an empty one, to read into
	foreseen bool           // see Foresight
}

// of is the kind of the commands of type T.
func of[T any, P interface {
	*T
	Command
}](level uint64) kind {
	_, foreseen := any(P(nil)).(foreseen)
	return kind{
		level:    level,
		create:   func() Command { return P(new(T)) },
		foreseen: foreseen,
	}
}

// numbers finds the number of a command by its type.
var numbers = func() map[reflect.Type]number {
	all := make(map[reflect.Type]number)
	for n, k := range kinds {
		if k.create != nil {
			all[reflect.TypeOf(k.create())] = number(n)
		}
	}
	return all
}()

// numberOf returns 0, which no command has, for one that is missing in kinds.
func numberOf(c Command) number { return numbers[reflect.TypeOf(c)] }

// InitCluster gives the cluster its ID. The first one wins.
type InitCluster struct {
	ClusterID dfs.ClusterID
}

func (c *InitCluster) code(x *codec.Coder) {
	codec.Text(x, &c.ClusterID, dfs.MaxNodeIDLength)
}

// Mkdir makes a directory; with Parents also those above it, and then a
// directory that exists is no error.
type Mkdir struct {
	Path    dfs.Path
	Parents bool
	Terms   *MkdirTerms // from level 4 on
}

func (c *Mkdir) code(x *codec.Coder) {
	x.Path(&c.Path)
	x.Bool(&c.Parents)
	codec.Tail(x, NamespaceLevel, &c.Terms, codeMkdirTerms)
}

func (c *Mkdir) tailLevel() uint64 { return levelOfTail(c.Terms != nil, orZero(c.Terms).Anchor != nil) }

// BeginUpload makes the missing parents of Path and an upload with one chunk
// for each list of targets.
type BeginUpload struct {
	Path        dfs.Path
	Replication int
	ChunkSize   int64
	Overwrite   bool
	Targets     [][]NodeNum
	Terms       *dfs.Terms // from level 4 on: makes it late, and is judged again by the Commit
}

func (c *BeginUpload) code(x *codec.Coder) {
	x.Path(&c.Path)
	x.Small(&c.Replication)
	x.Int(&c.ChunkSize)
	x.Bool(&c.Overwrite)
	codec.Targets(x, &c.Targets)
	codec.Tail(x, NamespaceLevel, &c.Terms, (*codec.Coder).Terms)
}

func (c *BeginUpload) tailLevel() uint64 { return levelOfTerms(c.Terms) }

// ReserveChunks makes a pool: Count chunks that files of one chunk may be made
// of by PutFile. Like an upload it is open until it expires, which no use of it puts
// off, or until all of its chunks are in files.
type ReserveChunks struct {
	Count int
}

func (c *ReserveChunks) code(x *codec.Coder) {
	codec.UpTo(x, &c.Count, dfs.MaxChunksPerAllocation)
}

// PutFile makes the missing parents of Path and the whole file, of one chunk of
// a pool, or of none when Pool is 0. Base is the inode that stood at Path when
// the chunk was handed out, 0 for none; something else there is a Conflict. An
// empty file has no such moment, and takes the place of whatever stands there.
type PutFile struct {
	Path        dfs.Path
	Replication int
	ChunkSize   int64
	Overwrite   bool
	Pool        dfs.UploadID
	Base        uint64      // not of an empty file
	Chunk       StoredChunk // likewise
	Terms       *dfs.Terms  // from level 4 on: in place of Base
}

func (c *PutFile) code(x *codec.Coder) {
	x.Path(&c.Path)
	x.Small(&c.Replication)
	x.Int(&c.ChunkSize)
	x.Bool(&c.Overwrite)
	if x.UploadID(&c.Pool); c.Pool != 0 {
		x.Uint(&c.Base)
		c.Chunk.Code(x)
	}
	codec.Tail(x, NamespaceLevel, &c.Terms, (*codec.Coder).Terms)
}

func (c *PutFile) tailLevel() uint64 { return levelOfTerms(c.Terms) }

// AddChunks adds a chunk to an upload for each list of targets, and is a sign
// of life of the upload also when there is none.
type AddChunks struct {
	Upload  dfs.UploadID
	Targets [][]NodeNum
}

func (c *AddChunks) code(x *codec.Coder) {
	x.UploadID(&c.Upload)
	codec.Targets(x, &c.Targets)
}

// Commit takes note of the chunks of an upload, in their order: Chunks are
// those from Position on. A file with many chunks is committed by several
// commands; the last, with Final, makes the file appear.
type Commit struct {
	Upload   dfs.UploadID
	Position int
	Chunks   []StoredChunk
	Final    bool
	Terms    *dfs.Terms // from level 4 on, of the final one of a late upload
}

func (c *Commit) code(x *codec.Coder) {
	x.UploadID(&c.Upload)
	codec.UpTo(x, &c.Position, dfs.MaxChunksPerFile)
	x.Bool(&c.Final)
	codec.List(x, &c.Chunks, (*StoredChunk).Code)
	codec.Tail(x, NamespaceLevel, &c.Terms, (*codec.Coder).Terms)
}

func (c *Commit) tailLevel() uint64 { return levelOfTerms(c.Terms) }

// AbortUpload gives an upload up.
type AbortUpload struct {
	Upload dfs.UploadID
}

func (c *AbortUpload) code(x *codec.Coder) {
	x.UploadID(&c.Upload)
}

// ExpiredUpload names an upload and the sign of life it is judged by: a later
// one saves it.
type ExpiredUpload struct {
	Upload  dfs.UploadID
	Touched int64 // State clock, milliseconds
}

func (u *ExpiredUpload) code(x *codec.Coder) {
	x.UploadID(&u.Upload)
	x.Int(&u.Touched)
}

// ExpireUploads gives up uploads that nobody works on any more.
type ExpireUploads struct {
	Uploads []ExpiredUpload
}

func (c *ExpireUploads) code(x *codec.Coder) {
	codec.List(x, &c.Uploads, (*ExpiredUpload).code)
}

// Delete removes a file or a directory; a directory that is not empty only
// when Recursive.
type Delete struct {
	Path      dfs.Path
	Recursive bool
	Terms     *DeleteTerms // from level 4 on
}

func (c *Delete) code(x *codec.Coder) {
	x.Path(&c.Path)
	x.Bool(&c.Recursive)
	codec.Tail(x, NamespaceLevel, &c.Terms, codeDeleteTerms)
}

func (c *Delete) tailLevel() uint64 { return levelOfTail(c.Terms != nil, false) }

// Rename moves a file or directory to a path that does not exist, unless Terms
// let it replace something.
type Rename struct {
	From, To dfs.Path
	Terms    *dfs.Placing // from level 4 on
}

func (c *Rename) code(x *codec.Coder) {
	x.Path(&c.From)
	x.Path(&c.To)
	codec.Tail(x, NamespaceLevel, &c.Terms, (*codec.Coder).Placing)
}

func (c *Rename) tailLevel() uint64 { return levelOfTail(c.Terms != nil, false) }

// RenameWithTrash is a Rename that moves what it replaces into the trash.
type RenameWithTrash struct {
	From, To dfs.Path
	dfs.Placing
}

func (c *RenameWithTrash) code(x *codec.Coder) {
	x.Path(&c.From)
	x.Path(&c.To)
	x.Placing(&c.Placing)
}

// SetReplication changes how many replicas a file should have.
type SetReplication struct {
	Path        dfs.Path
	Replication int
}

func (c *SetReplication) code(x *codec.Coder) {
	x.Path(&c.Path)
	x.Small(&c.Replication)
}

// RegisterNode makes a DataNode known, or takes note of a new start
// (Incarnation) or of another address.
type RegisterNode struct {
	ID          dfs.NodeID
	URL         string
	Rack        string
	Instance    string
	Incarnation uint64
}

func (c *RegisterNode) code(x *codec.Coder) {
	x.NodeID(&c.ID)
	codec.Text(x, &c.URL, dfs.MaxURLLength)
	codec.Text(x, &c.Rack, dfs.MaxRackLength)
	codec.Text(x, &c.Instance, dfs.MaxNodeIDLength)
	x.Uint(&c.Incarnation)
}

// Heartbeats carries what all DataNodes reported in one tick.
type Heartbeats struct {
	Reports []NodeReport
}

func (c *Heartbeats) code(x *codec.Coder) {
	codec.List(x, &c.Reports, (*NodeReport).Code)
}

// NodeLiveness is the liveness of one node.
type NodeLiveness struct {
	Node     NodeNum
	Liveness Liveness
}

func (n *NodeLiveness) code(x *codec.Coder) {
	codec.Node(x, &n.Node)
	codec.UpTo(x, &n.Liveness, uint64(Down))
}

// SetLiveness takes note of DataNodes that fell silent. Heartbeats bring them
// back.
type SetLiveness struct {
	Nodes []NodeLiveness
}

func (c *SetLiveness) code(x *codec.Coder) {
	codec.List(x, &c.Nodes, (*NodeLiveness).code)
}

// SetService changes the service of a DataNode.
type SetService struct {
	Node    NodeNum
	Service Service
}

func (c *SetService) code(x *codec.Coder) {
	codec.Node(x, &c.Node)
	codec.UpTo(x, &c.Service, uint64(Drained))
}

// Purge works off deleted directories and large deleted files, at most Limit
// names and chunks at a time.
type Purge struct {
	Limit int
}

func (c *Purge) code(x *codec.Coder) {
	codec.UpTo(x, &c.Limit, maxPurge)
}

// SetMember takes note of a NameNode: where it is, and which meta-dir it runs
// from. An empty Instance stays open for the member's first announcement.
type SetMember struct {
	ID       dfs.NodeID
	Instance string
	URL      string
	RaftAddr string
}

func (c *SetMember) code(x *codec.Coder) {
	x.NodeID(&c.ID)
	codec.Text(x, &c.Instance, dfs.MaxNodeIDLength)
	codec.Text(x, &c.URL, dfs.MaxURLLength)
	codec.Text(x, &c.RaftAddr, dfs.MaxURLLength)
}

// RemoveMember takes note that a NameNode was removed for good. Its ID can be
// used again by another Instance.
type RemoveMember struct {
	ID       dfs.NodeID
	Replaced *struct{} // from level 10 on: the leader has removed it, and no operator
}

func (c *RemoveMember) code(x *codec.Coder) {
	x.NodeID(&c.ID)
	codec.Tail(x, dfs.ConvergenceLevel, &c.Replaced, func(*codec.Coder, *struct{}) {})
}

func (c *RemoveMember) tailLevel() uint64 {
	if c.Replaced != nil {
		return dfs.ConvergenceLevel
	}
	return MinLevel
}

// RaiseLevel allows what belongs to Level from here on in the log. Needs is the
// version that a NameNode must have to go on.
type RaiseLevel struct {
	Level uint64
	Needs string
}

func (c *RaiseLevel) code(x *codec.Coder) {
	x.Uint(&c.Level)
	codec.Text(x, &c.Needs, maxVersionLength)
}

// Incarnation is one start of a NameNode.
type Incarnation = roster.Incarnation

// SeatMember takes note of a NameNode as SetMember does, and of the incarnation
// that acts as the member from here on. An earlier one, or another with the same
// count, is refused unless an operator has ordered it.
type SeatMember struct {
	ID          dfs.NodeID
	Instance    string
	Incarnation Incarnation
	URL         string
	RaftAddr    string
	Ordered     bool
}

func (c *SeatMember) code(x *codec.Coder) {
	x.NodeID(&c.ID)
	codec.Text(x, &c.Instance, dfs.MaxNodeIDLength)
	x.Uint(&c.Incarnation.Count)
	x.Uint64(&c.Incarnation.Nonce)
	codec.Text(x, &c.URL, dfs.MaxURLLength)
	codec.Text(x, &c.RaftAddr, dfs.MaxURLLength)
	x.Bool(&c.Ordered)
}

// MemberProgress is what a member is known to have made durable: it has been in
// Term, and holds all committed log entries up to Index.
type MemberProgress struct {
	ID    dfs.NodeID
	Nonce uint64 // of the incarnation that acknowledged it
	Term  uint64
	Index uint64
}

func (p *MemberProgress) code(x *codec.Coder) {
	x.NodeID(&p.ID)
	x.Uint64(&p.Nonce)
	x.Uint(&p.Term)
	x.Uint(&p.Index)
}

// NoteProgress takes note of what members have made durable, so that one which
// comes back with less is known to have lost its memory. It never goes down.
type NoteProgress struct {
	Members []MemberProgress
}

func (c *NoteProgress) code(x *codec.Coder) {
	codec.List(x, &c.Members, (*MemberProgress).code)
}

// ForgetNode takes a DataNode that is down out of the node table, for good: its
// ID can register anew, under another number. SweepNode removes what refers to it.
type ForgetNode struct {
	Node NodeNum
}

func (c *ForgetNode) code(x *codec.Coder) {
	codec.Node(x, &c.Node)
}

// SweepNode removes what refers to a forgotten DataNode. It looks at the next
// Limit chunks, and removes the row when nothing is left.
type SweepNode struct {
	Node  NodeNum
	Limit int
}

func (c *SweepNode) code(x *codec.Coder) {
	codec.Node(x, &c.Node)
	codec.UpTo(x, &c.Limit, storage.MaxSweep)
}

// SettleNode takes note that all chunks which a DataNode held that is down have
// their replicas elsewhere. Its next report takes that back.
type SettleNode struct {
	Node NodeNum
}

func (c *SettleNode) code(x *codec.Coder) {
	codec.Node(x, &c.Node)
}

// DropLost lets go of chunks that are kept aside, at most Limit of those with
// IDs above After and up to Through: they are deleted like other orphans.
type DropLost struct {
	After   dfs.ChunkID
	Through dfs.ChunkID
	Limit   int
}

func (c *DropLost) code(x *codec.Coder) {
	x.ChunkID(&c.After)
	x.ChunkID(&c.Through)
	codec.UpTo(x, &c.Limit, storage.MaxSweep)
}
