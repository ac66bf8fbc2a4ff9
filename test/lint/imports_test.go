package lint

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// importRule says what the packages below some directories may import. Tests
// are held to it only when alsoTests is set: they may use more.
type importRule struct {
	of        []string // these directories and what lies below them
	except    []string // but these of them
	never     []string // packages of the module, and what lies below them
	nor       []string // packages from outside the module; "net/..." means net and all below it
	only      []string // when set, the only packages of the module
	stdlib    bool     // nothing from outside the standard library
	alsoTests bool
	instead   string
}

var product = []string{"client", "cluster", "cmd", "dashboard", "datanode", "fsm", "gateway", "health", "internal", "mount", "namenode"}

var importRules = []importRule{
	{
		of: []string{"internal/dfs"}, only: []string{"internal/dfs"}, stdlib: true, alsoTests: true,
		instead: "the vocabulary stands on nothing: move what needs the import to the package that uses it",
	},
	{
		of: []string{"health", "internal/capacity", "internal/fitness"}, only: []string{"health", "internal/capacity", "internal/fitness"}, stdlib: true, nor: []string{"net/http/...", "os/..."},
		instead: "a judgement is a pure function of the facts: let namenode/internal/overview gather them",
	},
	{
		of: []string{"internal/protocol"}, except: []string{"internal/protocol/additive", "internal/protocol/frame", "internal/protocol/piece", "internal/protocol/compressed"}, only: []string{"health", "internal/dfs"}, stdlib: true,
		instead: "the protocol is data and its encoding: move the behaviour to the server or the client",
	},
	{
		of: []string{"fsm"}, only: []string{"internal/dfs", "fsm/access", "fsm/chunk", "internal/codec", "fsm/internal/document", "fsm/internal/envelope", "fsm/event", "fsm/fleet", "fsm/internal/backups", "fsm/internal/buckets", "fsm/internal/outbox", "internal/s3meta", "internal/iam", "fsm/internal/openfiles", "fsm/lease", "fsm/internal/ordered", "fsm/request", "fsm/internal/roster", "fsm/snapshot", "fsm/storage", "fsm/tree", "fsm/internal/upload"},
		nor:     []string{"net/...", "os/...", "math/rand/...", "crypto/rand", "log/...", "github.com/hashicorp/..."},
		instead: "Apply is pure, and a renamed JSON field must not change the log: let the leader do it and stamp the outcome into the command",
	},
	{
		of: []string{"internal/codec", "internal/protocol/frame"}, only: []string{"internal/codec", "internal/dfs", "internal/protocol"}, stdlib: true,
		nor:     []string{"net/...", "os/..."},
		instead: "a format is bytes and fields: let its user send and store them",
	},
	{
		of: []string{"fsm/storage"}, only: []string{"internal/dfs", "internal/codec", "fsm/chunk", "fsm/internal/document", "fsm/fleet", "fsm/internal/ordered", "fsm/internal/upload"},
		instead: "the ledger knows chunks and no files: let a command of fsm join it with the tree",
	},
	{
		of: []string{"fsm/fleet", "fsm/internal/upload"}, never: []string{"fsm/storage", "fsm/access", "fsm/lease", "fsm/request"},
		instead: "a table answers what it knows alone: a step that changes several belongs to fsm/storage",
	},
	{
		of: []string{"fsm/internal/envelope", "fsm/snapshot"}, only: []string{"internal/dfs", "internal/codec", "internal/iam", "fsm/access", "fsm/internal/document"}, stdlib: true,
		instead: "a frame does not know what is in it: let fsm write and read that",
	},
	{
		of: []string{"fsm/internal/document"}, only: []string{"internal/dfs"}, stdlib: true,
		instead: "a document is JSON and a checksum: what its records mean belongs to fsm",
	},
	{
		of: []string{"cluster"}, never: []string{"fsm", "namenode", "datanode", "client", "internal/protocol", "internal/rpc/leader", "cmd/internal/cli"},
		instead: "cluster is given a raft.FSM and moves bytes: let namenode translate",
	},
	{
		of: []string{"cluster/member", "cluster/wire", "cluster/internal/seat"}, only: []string{"cluster/member", "cluster/wire", "internal/dfs", "internal/fitness"},
		nor:     []string{"net/...", "os/..."},
		instead: "words, their encoding and the judging of who is who need no connection and no disk: let cluster/internal/raftport ask and tell",
	},
	{
		of: []string{"cluster/internal/wal", "cluster/internal/raftdir"}, only: []string{"cluster/member", "cluster/internal/wal", "internal/dfs", "internal/localfs/durable", "internal/localfs/owner", "internal/runclock"},
		nor:     []string{"net/..."},
		instead: "the directory of a member knows nothing of other members: let cluster hand over what it needs",
	},
	{
		of: []string{"cluster/internal/raftport"}, only: []string{"internal/network", "cluster/member", "cluster/internal/raftdir", "cluster/internal/seat", "cluster/wire", "internal/auth/credential", "internal/dfs", "internal/serve/edge"},
		instead: "the port of a member knows of the group what its View tells: add it there",
	},
	{
		of: []string{"namenode"}, never: []string{"datanode", "client", "dashboard", "cmd/internal/cli"},
		instead: "the daemons and the client speak over HTTP: share the words in internal/protocol",
	},
	{
		of: []string{"datanode"}, never: []string{"namenode", "client", "fsm", "cluster", "cmd/internal/cli"},
		instead: "the daemons and the client speak over HTTP: share the words in internal/protocol",
	},
	{
		of: []string{"datanode/internal/upkeep"}, only: []string{"datanode/internal/stripe", "datanode/internal/remote", "internal/protocol/compressed", "datanode/chunkstore", "datanode/chunkstore/disk", "internal/dfs", "internal/auth/ticket", "internal/rpc/peer", "internal/protocol", "internal/protocol/frame", "internal/protocol/piece", "internal/diag/watchdog"},
		instead: "what looks after chunks serves nobody, and calls no NameNode: let datanode hand it what it needs",
	},
	{
		of: []string{"datanode/chunkstore/disk"}, only: []string{"internal/dfs", "internal/localfs/owner", "internal/localfs/simulated"},
		instead: "a disk knows of files and of room: let its user tell what they are for",
	},
	{
		of: []string{"datanode/chunkstore/chunkfile"}, only: []string{"internal/dfs", "datanode/chunkstore/disk"},
		instead: "a chunk file does not know whether it is held: let the store tell it",
	},
	{
		of: []string{"datanode/chunkstore/internal/segment"}, only: []string{"internal/dfs", "datanode/chunkstore/disk", "datanode/chunkstore/chunkfile"},
		instead: "segments do not know which of their chunks are held: ask their Owner",
	},
	{
		of: []string{"datanode/chunkstore/identity"}, only: []string{"internal/dfs", "internal/localfs/owner", "datanode/chunkstore/disk"},
		instead: "a file of identity knows nothing of chunks: let the store decide what follows from it",
	},
	{
		of: []string{"datanode/chunkstore/internal/inventory"}, only: []string{"internal/dfs", "datanode/chunkstore/disk", "datanode/chunkstore/chunkfile", "datanode/chunkstore/internal/segment"},
		nor:     []string{"net/...", "os/...", "sync/...", "time"},
		instead: "the inventory only keeps account: let the store do, and tell it what was done",
	},
	{
		of: []string{"client"}, never: []string{"namenode", "datanode", "fsm", "cluster", "cmd/internal/cli"},
		instead: "the daemons and the client speak over HTTP: share the words in internal/protocol",
	},
	{
		of: []string{"client/internal/waiting", "client/internal/memory", "client/internal/spool"}, only: []string{"internal/dfs"}, stdlib: true,
		instead: "what waits or keeps bytes knows nothing of the transfer: let the caller tell it",
	},
	{
		of: []string{"client/internal/localfile"}, only: []string{"client/internal/waiting", "internal/dfs", "internal/localfs/owner", "internal/protocol"},
		instead: "the local end of a transfer calls no cluster: let client join the two",
	},
	{
		of: []string{"internal/protocol/piece"}, only: []string{"internal/dfs", "internal/protocol"}, stdlib: true,
		instead: "a piece judges an answer and calls nobody: let client/internal/datanodes ask",
	},
	{
		of: []string{"client/internal/namenodes"}, only: []string{"internal/outage", "internal/batch", "internal/dfs", "internal/protocol/frame", "internal/rpc/leader", "internal/protocol", "internal/rpc/session"},
		instead: "a metadata call knows nothing of the transfer that makes it: let the caller decide",
	},
	{
		of: []string{"client/internal/datanodes"}, only: []string{"internal/localread", "internal/network", "internal/protocol/compressed", "internal/protocol/piece", "internal/batch", "internal/auth/credential", "internal/dfs", "internal/protocol/frame", "internal/rpc/leader", "internal/rpc/peer", "internal/protocol", "internal/rpc/stall", "internal/auth/ticket"},
		instead: "a call to a DataNode is one try: let upload or download decide what follows",
	},
	{
		of: []string{"client/internal/download"}, only: []string{"client/internal/datanodes", "client/internal/memory", "client/internal/namenodes", "internal/protocol/piece", "client/internal/waiting", "internal/dfs", "internal/protocol"},
		instead: "reading knows nothing of writing, nor of the public types: let client join and translate",
	},
	{
		of: []string{"client/internal/upload"}, only: []string{"internal/outage", "internal/localfs/owner", "client/internal/cutter", "internal/protocol/compressed", "client/internal/datanodes", "client/internal/localfile", "client/internal/memory", "client/internal/namenodes", "internal/protocol/piece", "client/internal/waiting", "internal/dfs", "internal/protocol/frame", "internal/rpc/leader", "internal/protocol"},
		instead: "writing knows nothing of reading files, nor of the public types: let client join and translate",
	},
	{
		of: []string{"cmd/internal/cli", "cmd/internal/bench", "server/daemon", "server/roles", "server"}, except: []string{"server/internal/entry", "server/internal/relay"},
		never:   []string{"internal/serve/bundle", "internal/rpc/transport", "internal/rpc/leader", "internal/rpc/peer", "internal/protocol", "internal/rpc/probe", "internal/rpc/session"},
		nor:     []string{"net/http/..."},
		instead: "the command line reaches a cluster through client and client/admin, as everybody does: give those what is missing",
	},
	{
		of: []string{"internal"}, except: []string{"test/testbed", "client/s3bucket", "client/removal", "client/undelete"},
		never:   []string{"client", "cluster", "cmd", "dashboard", "datanode", "fsm", "gateway", "mount", "namenode"},
		instead: "shared code is the floor that servers and clients stand on: move this package below its owner",
	},
	{
		of: []string{"client/removal"}, only: []string{"client", "client/admin", "health", "internal/dfs"}, stdlib: true,
		instead: "a removal knows neither the command line nor the dashboard: let the caller show its steps",
	},
	{
		of: []string{"client/undelete"}, only: []string{"client", "internal/dfs"},
		instead: "an undelete knows neither the command line nor the dashboard: let the caller show its outcome",
	},
	{
		of: []string{"client/s3bucket"}, only: []string{"client", "client/admin", "health", "internal/auth/credential", "internal/clusterconfig", "internal/dfs", "internal/iam", "internal/rpc/s3client", "internal/s3meta"}, stdlib: true,
		instead: "what the gateway, the dashboard and the command line do to a bucket knows none of them: let the caller word the outcome",
	},
	{
		of: []string{"client", "cluster", "datanode", "fsm", "internal", "namenode"}, except: []string{"test/testbed"}, never: []string{"client/s3bucket", "client/removal", "client/undelete"},
		instead: "those packages stand on the client library: only its users may import them",
	},
	{
		of:      []string{"cmd/internal/cli/buckets", "cmd/internal/cli/files", "cmd/internal/cli/operator", "cmd/internal/bench/benchmark"},
		never:   []string{"cmd/internal/cli/buckets", "cmd/internal/cli/files", "cmd/internal/cli/operator", "cmd/internal/bench/benchmark", "server/daemon", "server/roles", "server", "datanode", "gateway", "mount"},
		instead: "verbs know neither each other nor daemons: put what they share into cmd/internal/cli/verb, and let cmd/internal/cli bring them together",
	},
	{
		of: []string{"cmd/internal/cli/inquiry"}, only: []string{"client", "client/admin", "health", "cmd/internal/cli/verb", "internal/dfs"}, stdlib: true,
		instead: "an inquiry knows whom to ask and for how long, not what for: let the verb tell it",
	},
	{
		of: []string{"cmd/internal/cli/verb"}, only: []string{"client", "client/admin", "client/members", "internal/arguments", "cmd/internal/cli/display", "cmd/internal/cli/logins", "internal/auth/credential", "internal/dfs", "internal/network"},
		instead: "a run knows none of its verbs: put what only some of them need with those",
	},
	{
		of: []string{"cmd/internal/cli/display"}, only: []string{"health", "internal/dfs"}, stdlib: true,
		instead: "what makes text knows nothing of a run or a cluster: hand it the values",
	},
	{
		of: []string{"internal/arguments"}, only: []string{"internal/dfs"}, stdlib: true,
		instead: "what reads arguments knows nothing of what they are for: let the verb decide",
	},
	{
		of: []string{"internal/rpc/session"}, only: []string{"internal/rpc/leader", "internal/protocol"}, stdlib: true,
		instead: "what the public packages share is the way to the NameNodes: put what only one of them does there",
	},
	{
		of:      []string{"namenode/internal/placement", "namenode/internal/repair", "namenode/internal/reclaim", "namenode/internal/compaction", "namenode/internal/reconcile", "namenode/internal/striping"},
		nor:     []string{"net/...", "github.com/hashicorp/raft/..."},
		never:   []string{"cluster"},
		instead: "a plan is a pure function of a view of the state: hand it the view, and let namenode/internal/duties carry it out",
	},
	{
		of: []string{"namenode/internal/duties"}, nor: []string{"net/...", "github.com/hashicorp/raft/..."},
		only:    []string{"internal/runclock", "namenode/internal/dedup", "namenode/internal/downloads", "fsm", "fsm/lease", "fsm/storage", "namenode/internal/reconcile", "internal/capacity", "internal/dfs", "internal/protocol", "internal/protocol/additive", "namenode/internal/compaction", "namenode/internal/pairs", "namenode/internal/striping", "namenode/internal/placement", "namenode/internal/reclaim", "namenode/internal/repair"},
		instead: "a duty sees the group through the interfaces in duties.go, so that one process may lead several groups: let namenode hand it what it needs",
	},
	{
		of: []string{"namenode/internal/namespace"}, nor: []string{"net/...", "github.com/hashicorp/raft/..."},
		never:   []string{"cluster", "internal/rpc/leader", "internal/rpc/peer", "internal/rpc/probe", "namenode/internal/contacts"},
		instead: "handlers see the group through the interfaces that they declare, so that they are tested without one: let namenode hand them what they need",
	},
	{
		of: []string{"namenode/internal/nodetable"}, nor: []string{"net/...", "github.com/hashicorp/raft/..."},
		never:   []string{"cluster", "internal/rpc/leader", "internal/rpc/peer", "namenode/internal/members", "namenode/internal/namespace"},
		instead: "handlers see the group through the interfaces that they declare, so that they are tested without one: let namenode hand them what they need",
	},
	{
		of: []string{"namenode/internal/members"}, nor: []string{"net/...", "github.com/hashicorp/raft/..."},
		never:   []string{"internal/rpc/leader", "internal/rpc/peer", "namenode/internal/namespace", "namenode/internal/nodetable"},
		instead: "handlers change the group through the interface that they declare: let namenode hand them what they need",
	},
	{
		of: []string{"namenode/internal/contacts"}, only: []string{"cluster", "fsm", "health", "internal/clusterconfig", "internal/dfs", "internal/protocol", "internal/rpc/probe", "namenode/internal/clustertime"},
		instead: "contacts see the group through the interfaces in prober.go and namenodes.go: let namenode hand them what they need",
	},
	{
		of:      []string{"namenode/metadir", "namenode/renewal", "namenode/backup"},
		never:   []string{"internal/rpc/leader", "internal/rpc/probe", "namenode/internal/placement", "namenode/internal/repair", "namenode/internal/reclaim"},
		instead: "what lies on a disk of a NameNode is read and written without one that serves: hand it what it needs",
	},
	{
		of: []string{"dashboard", "gateway", "mount"}, never: []string{"namenode", "datanode", "fsm", "cluster", "cmd", "internal/rpc/leader", "internal/rpc/peer", "internal/rpc/session"},
		instead: "a face reaches a cluster through client, as everybody does: add what is missing there",
	},
	{
		of: product, except: []string{"namenode/backup/bucket", "internal/rpc/s3client", "offsite/target", "migrate/s3import", "test/testbed/gateways"}, nor: []string{"github.com/aws/..."},
		instead: "the SDK of S3 stays in the packages that reach other stores",
	},
	{of: product, except: []string{"gateway/webdav"}, nor: []string{"golang.org/x/net/webdav/..."}, instead: "the library of WebDAV stays in gateway/webdav"},
	{of: product, except: []string{"gateway/sftp", "test/testbed/faults", "test/testbed/gateways", "test/testbed/scenario"}, nor: []string{"github.com/pkg/sftp/...", "golang.org/x/crypto/ssh/..."}, instead: "the libraries of SFTP stay in gateway/sftp"},
	{of: product, except: []string{"mount", "test/testbed/harddisk"}, nor: []string{"github.com/hanwen/..."}, instead: "the library of FUSE stays in mount"},
	{
		of: []string{"cmd"}, except: []string{"cmd/internal"}, only: []string{"cmd/internal/cli"},
		instead: "a command is a few lines that call cmd/internal/cli: put the code there",
	},
	{
		of: []string{"internal/rpc/leader"}, only: []string{"internal/network", "internal/batch", "internal/auth/credential", "internal/dfs", "internal/protocol/frame", "internal/rpc/peer", "internal/protocol"},
		instead: "internal/rpc/leader knows how to reach the leader, not what for: let the caller tell it",
	},
	{
		of: []string{"internal/rpc/probe"}, only: []string{"internal/dfs", "internal/rpc/peer", "internal/protocol"}, stdlib: true,
		instead: "internal/rpc/probe knows who answers where, not what follows from it: let the caller decide",
	},
	{
		of: []string{"internal/rpc/peer"}, only: []string{"internal/network", "internal/rpc/transport", "internal/auth/credential", "internal/dfs", "internal/protocol", "internal/rpc/stall", "internal/auth/ticket"}, stdlib: true,
		instead: "internal/rpc/peer knows how a daemon is called, not what for: let the caller tell it",
	},
	{
		of: []string{"client", "cluster", "datanode", "internal", "namenode"}, except: []string{"internal/rpc/peer", "internal/serve/malformed", "test/testbed/faults", "test/testbed/inproc"}, never: []string{"internal/rpc/transport"},
		instead: "all calls to daemons go one way: make them with internal/rpc/peer",
	},
	{
		of: []string{"internal/auth/credential", "internal/auth/ticket"}, only: []string{"internal/dfs", "internal/localfs/owner", "internal/protocol"}, stdlib: true,
		nor:     []string{"math/rand/..."},
		instead: "what proves who somebody is stands on the standard library's cryptography alone: let the caller tell it the rest",
	},
	{
		of: []string{"internal/network", "internal/rpc/transport"}, only: []string{"internal/network"}, stdlib: true,
		instead: "what carries requests knows nothing of what they say: let the caller tell it",
	},
	{
		of: []string{"internal/admission"}, only: []string{"internal/dfs"}, stdlib: true,
		instead: "who is served depends on what is left, not on what is asked: let the caller tell what it needs",
	},
	{
		of: []string{"internal/serve/bundle"}, only: []string{"internal/admission", "internal/dfs", "internal/batch/stack"}, stdlib: true,
		instead: "what bundles requests knows nothing of what they say: let the caller tell it",
	},
	{
		of: []string{"internal/localfs/owner"}, only: []string{"internal/dfs"}, stdlib: true,
		instead: "both daemons ask whose a directory is: what only one of them knows belongs there",
	},
	{
		of: []string{"internal/localfs/durable"}, only: []string{}, stdlib: true,
		instead: "what writes a file knows nothing of what is in it: let the caller tell it",
	},
	{
		of: []string{"server/daemon/logsink", "internal/diag/watchdog"}, only: []string{"internal/runclock", "internal/dfs"},
		instead: "what keeps a log or a watch knows nothing of the work: let the daemon tell it",
	},
	{
		of: []string{"internal/serve/malformed"}, only: []string{"internal/dfs", "internal/protocol"}, stdlib: true,
		instead: "what is no request is refused without a look at whom it was for: let the daemon decide about requests",
	},
	{
		of: []string{"internal/rpc/stall"}, only: []string{}, stdlib: true,
		instead: "a watch on a transfer knows nothing of the transfer: let the caller tell it",
	},
	{
		of: product, except: []string{"test/testbed", "cmd/internal/simulation"}, never: []string{"cluster/impostor", "cmd/internal/simulation", "test/testbed", "namenode/internal/solo"},
		instead: "that is for tests: use it from one",
	},
	{
		of:      product,
		except:  []string{"server/daemon/logsink"}, // which takes in what libraries write with log
		nor:     []string{"log", "io/ioutil"},
		instead: "log with the hclog.Logger that you are given; read and write with io and os",
	},
}

func TestImports(t *testing.T) {
	for _, file := range sources(t) {
		for _, breach := range importBreaches(file) {
			t.Error(breach)
		}
	}
}

func importBreaches(file *source) []string {
	var breaches []string
	for _, rule := range importRules {
		if !within(file.dir, rule.of...) || within(file.dir, rule.except...) || file.test && !rule.alsoTests {
			continue
		}
		for _, i := range file.imports {
			if rule.allows(i) {
				continue
			}
			breaches = append(breaches, fmt.Sprintf("%s: %s must not import %s: %s", file.place(i.at), file.dir, i.path, rule.instead))
		}
	}
	return breaches
}

func (r *importRule) allows(i imported) bool {
	if i.path == "internal/iolock" {
		return true // it stands in for a sync.Mutex
	}
	if i.local {
		return !within(i.path, r.never...) && (r.only == nil || slices.Contains(r.only, i.path))
	}
	if r.stdlib && strings.Contains(strings.Split(i.path, "/")[0], ".") {
		return false
	}
	for _, pattern := range r.nor {
		if tree, all := strings.CutSuffix(pattern, "/..."); i.path == pattern || all && within(i.path, tree) {
			return false
		}
	}
	return true
}

// TestImportRulesBite makes sure that the rules see what they are there for.
func TestImportRulesBite(t *testing.T) {
	tests := []struct {
		file, imports string
		want          int
	}{
		{"internal/dfs/x.go", "strings", 0},
		{"internal/dfs/x.go", "github.com/hashicorp/go-hclog", 1},
		{"internal/dfs/x_test.go", "github.com/hashicorp/go-hclog", 1},
		{"internal/dfs/x.go", module + "internal/protocol", 1},
		{"internal/localfs/owner/x.go", module + "internal/dfs", 0},
		{"internal/localfs/owner/x.go", module + "datanode/chunkstore", 2},
		{"fsm/x.go", module + "internal/dfs", 0},
		{"fsm/x.go", module + "fsm/internal/document", 0},
		{"fsm/internal/document/x.go", module + "fsm", 2},
		{"fsm/x.go", module + "internal/protocol", 1},
		{"fsm/x.go", module + "cluster", 1},
		{"fsm/x.go", "github.com/tidwall/btree", 0},
		{"fsm/x.go", "net/http", 1},
		{"fsm/x.go", "net", 1},
		{"fsm/x.go", "os", 1},
		{"fsm/x.go", "math/rand/v2", 1},
		{"fsm/x.go", "crypto/rand", 1},
		{"fsm/x_test.go", "math/rand/v2", 0},
		{"cluster/x.go", module + "fsm", 1},
		{"cluster/x.go", module + "namenode/internal/placement", 1},
		{"cluster/x.go", module + "internal/protocol", 1},
		{"cluster/x.go", module + "internal/dfs", 0},
		{"cluster/x.go", module + "cluster/impostor", 1},
		{"cluster/x_test.go", module + "cluster/impostor", 0},
		{"cluster/x.go", module + "cluster/internal/raftport", 0},
		{"cluster/internal/seat/x.go", module + "cluster/internal/raftport", 1},
		{"cluster/internal/seat/x.go", "net", 1},
		{"cluster/internal/raftdir/x.go", module + "cluster/wire", 1},
		{"cluster/internal/raftport/x.go", module + "internal/localfs/owner", 1},
		{"namenode/x.go", module + "datanode/chunkstore", 1},
		{"namenode/internal/placement/x.go", module + "client", 1},
		{"namenode/internal/placement/x.go", "net/http", 1},
		{"namenode/internal/repair/x.go", "github.com/hashicorp/raft", 1},
		{"namenode/internal/duties/x.go", module + "namenode/internal/repair", 0},
		{"namenode/internal/duties/x.go", module + "namenode", 1},
		{"namenode/internal/duties/x.go", module + "cluster", 1},
		{"namenode/internal/namespace/x.go", module + "cluster", 1},
		{"namenode/internal/namespace/x.go", module + "namenode/internal/duties", 0},
		{"namenode/x.go", "net/http", 0},
		{"namenode/x.go", module + "fsm", 0},
		{"datanode/chunkstore/x.go", module + "namenode", 1},
		{"datanode/chunkstore/disk/x.go", module + "internal/dfs", 0},
		{"datanode/chunkstore/disk/x.go", module + "datanode/chunkstore", 1},
		{"datanode/chunkstore/chunkfile/x.go", module + "datanode/chunkstore/internal/segment", 1},
		{"datanode/chunkstore/internal/segment/x.go", module + "datanode/chunkstore/chunkfile", 0},
		{"datanode/chunkstore/internal/segment/x.go", module + "datanode/chunkstore", 1},
		{"datanode/x.go", module + "internal/rpc/leader", 0},
		{"client/x.go", module + "datanode", 1},
		{"client/x_test.go", module + "datanode", 0},
		{"client/internal/upload/x.go", module + "client/internal/datanodes", 0},
		{"client/internal/upload/x.go", module + "client/internal/download", 1},
		{"client/internal/datanodes/x.go", module + "client", 1},
		{"clients/x.go", module + "datanode", 0},
		{"cmd/dfs/main.go", module + "cmd/internal/cli", 0},
		{"cmd/dfs/main.go", module + "client", 1},
		{"server/daemon/x.go", module + "test/testbed/inproc", 1},
		{"internal/serve/edge/x.go", module + "client", 1},
		{"internal/serve/edge/x.go", module + "namenode/backup", 1},
		{"test/testbed/inproc/x.go", module + "namenode", 0},
		{"internal/rpc/leader/x.go", module + "internal/protocol", 0},
		{"internal/rpc/leader/x.go", module + "fsm", 2},
		{"datanode/x.go", "log", 1},
		{"gateway/s3/x.go", "github.com/aws/aws-sdk-go-v2/aws", 1},
		{"namenode/backup/bucket/x.go", "github.com/aws/aws-sdk-go-v2/aws", 0},
		{"gateway/s3/x.go", module + "fsm", 1},
		{"client/x.go", "github.com/hanwen/go-fuse/v2/fuse", 1},
		{"server/daemon/logsink/x.go", "log", 0},
		{"server/daemon/logsink/x.go", module + "namenode", 1},
		{"internal/rpc/stall/x.go", module + "internal/dfs", 1},
		{"internal/rpc/transport/x.go", module + "internal/protocol", 1},
		{"internal/rpc/probe/x.go", module + "internal/protocol", 0},
		{"internal/rpc/probe/x.go", module + "internal/rpc/leader", 1},
		{"internal/serve/bundle/x.go", module + "internal/protocol", 1},
		{"internal/serve/bundle/x.go", module + "internal/admission", 0},
		{"internal/serve/bundle/x.go", "github.com/hashicorp/go-hclog", 1},
		{"cmd/internal/cli/x.go", module + "test/testbed/faults", 1},
		{"cmd/internal/cli/x.go", module + "internal/rpc/leader", 1},
		{"cmd/internal/cli/x.go", module + "client/admin", 0},
		{"cmd/internal/cli/files/x.go", module + "cmd/internal/cli/verb", 0},
		{"cmd/internal/cli/files/x.go", module + "cmd/internal/cli/operator", 1},
		{"cmd/internal/cli/operator/x.go", module + "server/daemon", 1},
		{"cmd/internal/cli/verb/x.go", module + "cmd/internal/cli/files", 1},
		{"cmd/internal/cli/display/x.go", module + "client", 1},
		{"cmd/internal/bench/x.go", "net/http", 1},
		{"cmd/internal/cli/x_test.go", module + "test/testbed/faults", 0},
	}
	for _, test := range tests {
		file, err := parse(test.file, test.file, fmt.Sprintf("package x\nimport _ %q\n", test.imports))
		if err != nil {
			t.Fatal(err)
		}
		if got := importBreaches(file); len(got) != test.want {
			t.Errorf("%s importing %s: %q; want %d", test.file, test.imports, got, test.want)
		}
	}
}
