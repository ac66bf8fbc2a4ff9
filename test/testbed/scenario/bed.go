package scenario

import (
	"context"
	"io"
	"net"
	"regexp"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/client"
)

// Driver is a way to run clusters: as real processes, or in virtual time.
type Driver struct {
	Timing
	NewBed func(Site) Bed
	More   func(rounds int) bool // whether a history goes on after so many rounds
	Only   *regexp.Regexp        // selects procedures and faults by name; nil leaves that to the seed
	Hand   *Hand                 // gives them one by one, in place of Only
	Sizes  []int                 // the numbers of servers that a seed chooses from

	AlwaysRestores bool // every round ends with the restore of its backup
	KeepsFiles     bool // the history ends without deleting everything and waiting for the space
	Pairs          bool // servers have several disks, and may keep two shards of a stripe
	QuickUndo      bool // undo-interval is a second
	Simulated      bool // its beds are Simulators
	Encrypted      bool // its data directories cannot be copied
}

// Timing is the periods that a driver's servers are set to, and what follows from them.
type Timing struct {
	DownAfter    time.Duration
	TrashExpiry  time.Duration
	Day          time.Duration // of lifecycle rules; 0 for a true one, in which nothing expires or is compacted
	MountTimeout time.Duration

	Timeout   time.Duration   // for what the cluster must do by itself
	Operation time.Duration   // that a user's call takes at most, without faults
	Absences  []time.Duration // how long a fault may last
}

// Site is a cluster that is to be set up.
type Site struct {
	Machines []Machine
	TrueDays bool // whatever Timing.Day says
}

// Machine is one server of a site.
type Machine struct {
	Rooms []int64 // about how many bytes of chunks fit on each of its data disks
	Rack  string
	Flags []string // of its first start

	// DefaultLayout has the chunks in data/ on the system disk, which is then the only one of Rooms.
	// Only Simulators are asked for it.
	DefaultLayout bool
}

// Bed is a running cluster of 'dfs server'. Its methods are for the goroutine of the test, and fail
// it when something goes wrong. Where they take a list of servers, an empty one means all.
type Bed interface {
	Machines
	Disks
	Access
}

// Machines starts, stops and harms the servers.
type Machines interface {
	Servers() []string
	Join(Machine) (id string)
	Retire(id string) // kills it, and takes it out of the bed
	Dir(id string) string
	Log(id string) string

	Running(id string) bool
	Start(ids ...string) // one that runs is left alone
	StartServer(id string, args ...string)
	WaitReady() // until all that were started serve
	Stop(ids ...string)
	// Aim prepares SIGKILL or SIGSTOP. Another goroutine may fire; Kill, PowerCut or Continue must follow.
	Aim(signal syscall.Signal, ids ...string) (fire func())
	Kill(ids ...string)
	PowerCut(ids ...string)
	Continue(ids ...string)

	Cut(one, other string)
	Heal(one, other string)
	SetClock(id string, offset time.Duration) // from the next start at the latest
	SameState(*client.Client)                 // fails unless the NameNodes' states are equal
}

// Disks adds and harms the disks that hold chunks. Each is named by its data directory.
type Disks interface {
	Dirs(id string) []string
	NewDisk(id string, freeSpace int64) (dir string) // the directory is empty, and the server is not told
	ForgetDisk(id, dir string)
	BreakDisk(dir string)
	SetReadOnly(dir string, readOnly bool)                 // while its server is stopped
	FillDisk(dir string) (empty func())                    // to the last byte
	LeaveSpace(dir string, freeSpace int64) (empty func()) // fills it, but for the reserve and this much
}

// Access is the ways of users and of the operator into the cluster.
type Access interface {
	Path(name string) string // in a directory of the bed
	Key(name string, grants ...string) string
	Client() *client.Client // of the operator
	WhileSecretChanges(rotate func(following *client.Client))

	// Command prepares a run of dfs for the holder of a key, or with "" for the operator.
	Command(key string, args ...string) Command
	Gateways(id string) Gateways
	Dial(ctx context.Context, address string) (net.Conn, error)
	// Mount returns a mount that works. Kill is SIGKILL, after which all its calls return.
	Mount(key string, options MountOptions) (_ FileSystem, kill func())
}

// Simulator is the faults and the facts that only a simulated bed has.
type Simulator interface {
	CutOneWay(from, to string)        // Heal ends it
	Firewall(id string) (undo func()) // it takes no new connections, and makes its own
	FirewallOutgoing(id string) (undo func())
	Delay(id string, delay time.Duration) (undo func())
	SlowDisks(id string, delay time.Duration)
	SlowLoad(id string, delay time.Duration)     // of its namespace, at each start
	LimitNamespace(id string, bytes int64)       // of memory, from its next start on; 0 for the default
	Configure(id, settings string) (undo func()) // of its NameNode in YAML, from its next start on
	BlockRaftPort(id string) (undo func())       // another program takes it, if it is free
	Image(dirs ...string) (rollBack func())      // copies directories at one instant; their servers must be down for rollBack

	// Any goroutine may call these.
	World() World
	ClientOf(key string, ids []string) (*client.Client, error) // that is given these servers
}

// World is the facts of a simulation at one instant. None of them is the cluster's own judgement.
type World struct {
	// Able has the servers that run, have room on the system disk and in memory, and take the connections
	// of clients. Each has the time since which it runs.
	Able   map[string]time.Time
	Links  map[[2]string]bool // whether one of those can connect to another
	Groups [][]string         // the voters after each change of the Raft group so far
}

// Command runs a prepared command until ctx ends. Any goroutine may call it.
type Command = func(ctx context.Context, input string) (stdout, stderr string, err error)

// Gateways is where a server serves each protocol, as host and port.
type Gateways struct{ S3, WebDAV, SFTP string }

// MountOptions is the flags of a mount.
type MountOptions struct {
	Root   string // "" for /
	Mode   string // --delegations=false, --writeback, --exclusive, or "" for none of them
	Uplink int    // the bits per second that it can send; 0 for no limit
}

// FileSystem is a mount as programs see it. Its errors are those of system calls.
type FileSystem interface {
	OpenFile(name string, flags int) (File, error)
	ReadDir(name string) ([]string, error)
	Mkdir(name string) error
	SyncDir(name string) error
	Access(name string) error
	Truncate(name string, size int64) error
	Copy(from, to string) error // with copy_file_range, as cp does
	Rename(from, to string) error
	Link(from, to string) error
	Unlink(name string) error
	Free() (bytes int64, _ error) // as df shows it
}

// File is an open file of a FileSystem.
type File interface {
	io.ReadWriteCloser
	io.WriterAt
	io.Seeker
	Sync() error
	Lock() error // an exclusive flock that does not wait
}
