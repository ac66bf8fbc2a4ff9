package server

import (
	"cmp"
	"net/netip"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/server/internal/entry"
	"github.com/dfs-go/dfs-go/server/roles"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

// Config is the command line of 'dfs server'.
type Config struct {
	serverdir.Settings // the flags that a server remembers

	given func(name string) bool // whether a flag was given

	arguments  []string // all given flags, each like --name=value
	stored     []string // those of them that come from 'dfs server next-start'
	overridden []string // those of the command line that the stored ones have replaced

	// The values of the flags of these names, which Define describes.
	dir, id, join, joinFile, peerList string
	logLevel, logFormat               string
	init, quiet, adoptSecret          bool

	dropDirs []string // --drop-data-dir
	encrypt  bool     // --encrypt-traffic

	masterKey string // a file; "" for none

	token *credential.Token // of --join
	peers []entry.Peer      // of --peers
}

// Define adds the flags of a server to a set, and binds them to f.
func (f *Config) Define(set *pflag.FlagSet) {
	set.StringVar(&f.dir, "dir", DefaultDir, "`DIRECTORY` for all state of this machine")
	set.BoolVar(&f.init, "init", false, "create a cluster")
	set.StringVar(&f.join, "join", "", "join the cluster of `TOKEN`; - reads it from standard input")
	set.StringVar(&f.joinFile, "join-file", "", "like --join, with the token in `FILE`; waits for the file")
	set.StringVar(&f.peerList, "peers", "", "comma-separated `HOSTS` of the first servers, each with the :PORT of its NameNode unless that is 8000")
	set.StringVar(&f.Host, "advertise", "", "`HOST` name or address at which others reach this machine (default: its address on the route to them)")
	set.StringVar(&f.Bind, "bind", "", "listen only on this `IP` address, which is also the default of --advertise; 'none' forgets it (default: all addresses)")
	set.IntVar(&f.PortBase, "port-base", 0, "use port `N` for the NameNode, N+1 for Raft, N+2 for the DataNode and N+3 for S3")
	set.StringArrayVar(&f.DataDirs, "data-dir", nil, "add `DIRECTORY` for chunks, one on each disk; :ssd or :hdd after it overrides the kernel's guess; repeat it, or use commas (default at the first start: DIR/data)")
	set.StringArrayVar(&f.dropDirs, "drop-data-dir", nil, "stop using `DIRECTORY`: at once if its disk is dead, and otherwise after its chunks have moved to the other disks")
	set.StringVar(&f.id, "id", "", "`NAME` in the cluster, fixed at the first start (default: the hostname)")
	set.IntVar(&f.Voters, "voters", 3, "keep `N` voters, if neither another server nor the setting voters asks for more; 0 keeps this server from voting")
	set.StringArrayVar(&f.TLSNames, "tls-name", nil, "another `HOST` for this server's certificates, besides those of the setting address; may be repeated")
	set.StringVar(&f.Config, "config", "", roles.ConfigUsage+" of the roles (default: DIR/config.yaml, if it exists)")
	set.StringVar(&f.logLevel, "log-level", "info", "trace, debug, info, warn or error")
	set.StringVar(&f.logFormat, "log-format", "text", roles.LogFormatUsage)
	set.StringVar(&f.masterKey, "master-key", "", "`FILE` with the key that unlocks encrypted directories and encrypts new ones; with --init the cluster requires encryption (default: $"+arguments.MasterKeyVariable+")")
	set.BoolVar(&f.adoptSecret, "adopt-secret", false, "replace a lost cluster secret with the one in the secret file")
	f.addFrontFlags(set)
}

// Check validates and normalizes the flags, and reads the global ones.
func (f *Config) Check(set *pflag.FlagSet) (err error) {
	f.given = set.Changed
	f.arguments = givenArguments(set)
	f.SecretFile = set.Lookup("secret-file").Value.String()
	f.quiet = set.Lookup("quiet").Value.String() == "true"
	foundsWithoutVote := f.init && f.Voters == 0
	switch {
	case f.given("port-base") && (f.PortBase < 1 || f.PortBase > entry.MaxPortBase):
		return arguments.Errorf("--port-base is %d and must be from 1 to %d", f.PortBase, entry.MaxPortBase)
	case f.Voters < 0 || f.Voters > member.MaxPeers || foundsWithoutVote:
		return arguments.Errorf("--voters is %d and must be from 0 to %d, and not 0 with --init", f.Voters, member.MaxPeers)
	case dfs.CheckLogLevel(f.logLevel) != nil:
		return arguments.Errorf("--log-level cannot be %q: choose trace, debug, info, warn or error", f.logLevel)
	case f.given("namenodes") || f.given("cluster"):
		return arguments.Errorf("--namenodes and --cluster have no effect here: a server finds its cluster by --join or --peers")
	case f.SecretFile != "" && f.joinsByToken():
		return arguments.Errorf("--secret-file has no effect with a token, which fetches the secret; use it with --peers")
	}
	if err := f.checkPaths(); err != nil {
		return err
	}
	if f.join != "" {
		token, err := arguments.Named("--join", credential.ParseToken, f.join)
		f.token = &token
		if err != nil {
			return err
		}
	}
	for _, text := range arguments.SplitList(f.peerList) {
		peer, err := arguments.Named("--peers", entry.ParsePeer, text)
		f.peers = append(f.peers, peer)
		if err != nil {
			return err
		}
	}
	return cmp.Or(
		f.checkFront(),
		f.checkMasterKey(set),
		roles.CheckLogFormat("--log-format", f.logFormat),
		roles.CheckEach("--id", dfs.ParseNodeID, f.id),
		normalize("--bind", parseBind, &f.Bind),
		normalize("--advertise", entry.ParseHost, &f.Host),
		normalizeAll("--tls-name", entry.ParseHost, f.TLSNames),
		normalize("--secret-file", filepath.Abs, &f.SecretFile),
		normalize("--config", filepath.Abs, &f.Config),
	)
}

// parseBind returns the IP address of --bind in canonical form. It returns "", which stands for all addresses, for
// 'none', 0.0.0.0 and ::.
func parseBind(text string) (string, error) {
	ip, err := netip.ParseAddr(strings.Trim(text, "[]"))
	if text == forget || ip.IsUnspecified() {
		return "", nil
	}
	if err != nil || ip.IsMulticast() || ip.Zone() != "" {
		return "", dfs.Errorf(dfs.Invalid, "%.120q is not an IP address of this machine; write it like 10.0.0.1, without a port", text)
	}
	return ip.Unmap().String(), nil
}

// normalize replaces the value of the flag name by what parse makes of it, unless it is empty.
func normalize(name string, parse func(string) (string, error), value *string) (err error) {
	if *value != "" {
		*value, err = arguments.Named(name, parse, *value)
	}
	return err
}

func normalizeAll(name string, parse func(string) (string, error), values []string) (err error) {
	for i := 0; i < len(values) && err == nil; i++ {
		err = normalize(name, parse, &values[i])
	}
	return err
}

// applyTo returns the remembered settings s, overridden by the flags that were given. For the disks, see changeDisks.
func (f *Config) applyTo(s serverdir.Settings) serverdir.Settings {
	if f.Bind != "" && s.Host == s.Bind { // a server that has advertised its --bind advertises the new one
		s.Host = f.Bind
	}
	override(f.given("bind"), &s.Bind, f.Bind)
	override(f.given("advertise"), &s.Host, f.Host)
	override(f.given("port-base"), &s.PortBase, f.PortBase)
	override(f.given("secret-file"), &s.SecretFile, f.SecretFile)
	override(f.given("config"), &s.Config, f.Config)
	override(f.given("tls-name"), &s.TLSNames, f.TLSNames)
	f.applyFrontTo(&s)
	override(f.given("voters"), &s.Voters, f.Voters)
	return s
}

func override[T any](given bool, setting *T, value T) {
	if given {
		*setting = value
	}
}

// joinsByToken tells whether --join or --join-file is given.
func (f *Config) joinsByToken() bool { return f.join != "" || f.joinFile != "" }

// hasEntryFlag tells whether one of EntryFlags says how a new server gets its cluster.
func (f *Config) hasEntryFlag() bool {
	return f.init || f.token != nil || f.joinFile != "" || len(f.peers) > 0
}

func (f *Config) peerURLs() (urls []string) {
	for _, peer := range f.peers {
		urls = append(urls, peer.URL())
	}
	return urls
}

// checkID refuses an --id that is neither of the server's two IDs.
func (f *Config) checkID(dir *serverdir.Dir, r *serverdir.Record) error {
	if f.id != "" && dfs.NodeID(f.id) != r.DataNodeID && dfs.NodeID(f.id) != r.NameNodeID {
		return arguments.Errorf("%s belongs to the server %s, and an ID cannot be changed; leave --id out", dir.Path, r.DataNodeID)
	}
	return nil
}

func (f *Config) notAServer() error {
	return arguments.Errorf("%s is not the directory of a server: mount its disk if it was one; otherwise start with --init to create a cluster, or with --join TOKEN to join one (under systemd: 'dfs server next-start' with that flag)", f.dir)
}
