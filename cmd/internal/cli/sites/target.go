package sites

import (
	"cmp"
	"context"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/time/rate"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/s3client"
	"github.com/dfs-go/dfs-go/offsite/archive"
	"github.com/dfs-go/dfs-go/offsite/target"
)

// location is a parsed TARGET argument: the place of an off-site archive.
type location struct {
	scheme string // "s3", "dfs", or "" for a local directory
	host   string // a bucket or a login
	path   string // absolute and clean
}

// String returns the canonical form, which is the same for all spellings of a location.
func (p location) String() string {
	if p.scheme == "" {
		return p.path
	}
	return p.scheme + "://" + p.host + strings.TrimSuffix(p.path, "/")
}

// parseLocation parses a TARGET argument. Its errors do not quote the text, since a URL may contain a password.
func parseLocation(text string) (p location, err error) {
	scheme, rest, isURL := strings.Cut(text, "://")
	firstElement, _, _ := strings.Cut(text, "/")
	hasScheme := isURL || strings.Contains(firstElement, ":") // also a malformed one, as in s3:/bucket
	if strings.HasPrefix(text, "/") || !hasScheme {           // a local directory
		p.path, err = filepath.Abs(text)
		return p, err
	}
	host, below, _ := strings.Cut(rest, "/")
	p = location{scheme, host, "/" + strings.TrimSuffix(below, "/")}
	knownScheme := scheme == "s3" || scheme == "dfs"
	looksLikeEndpoint := scheme == "s3" && strings.ContainsAny(host, ":@?#") // it has a port, a password or a query
	validHost := host != "" && !looksLikeEndpoint
	if !knownScheme || !validHost || path.Clean(p.path) != p.path {
		return p, arguments.Errorf("a target is s3://BUCKET/PREFIX with the AWS_ variables, dfs://LOGIN/PATH with the name of a 'dfs login', or a local directory")
	}
	return p, nil
}

// targetFlags say how a TARGET is reached.
type targetFlags struct {
	keyFile        string // --encryption-key; "" for an unencrypted archive
	envFile        string // --env-file; "" to use the shell's AWS_ variables
	allowLinkLocal bool   // --allow-link-local: use the metadata service's credentials
	replication    *int   // in a cluster; nil for the default
	bandwidth      int64  // bytes a second; 0 for no limit
}

func addTargetFlags(command *cobra.Command) *targetFlags {
	f := new(targetFlags)
	command.Flags().StringVar(&f.keyFile, "encryption-key", "", "`FILE` with the age key that encrypts the archive")
	command.Flags().StringVar(&f.envFile, "env-file", "", "take the AWS_ variables from this `FILE` of the unit dfs-offsite@, and none from the shell")
	addLinkLocalFlag(command, &f.allowLinkLocal)
	return f
}

func addLinkLocalFlag(command *cobra.Command, allow *bool) {
	command.Flags().BoolVar(allow, "allow-link-local", false, "for S3, use the role of the machine or container, from its metadata service")
}

// addReplicationFlag adds --replication. *replication stays nil unless the flag is given.
func addReplicationFlag(command *cobra.Command, replication **int, usage string) {
	command.Flags().Func("replication", usage, func(text string) error {
		n, err := strconv.Atoi(text)
		*replication = &n
		return cmp.Or(err, dfs.CheckReplication(n))
	})
}

// openTarget is a TARGET with its archive ready for use. It must be closed.
type openTarget struct {
	location
	archive.Archive
	create  func(context.Context) error // creates the directory of a new archive; does nothing for S3
	cluster *client.Client              // nil unless the target is dfs://
	// locate returns the ID of the cluster that holds the target, if any, and its path there. locate is nil for a
	// local directory.
	locate           func(context.Context) (cluster, dir string, err error)
	allowSameCluster bool // --allow-same-cluster: the target may lie in the cluster being copied
}

func (o *openTarget) close() {
	if o.cluster != nil {
		o.cluster.Close()
	}
}

// open prepares the store and the encryption key of the TARGET text. It sends no request yet.
func (f *targetFlags) open(ctx context.Context, r *subcommand.Run, text string) (o *openTarget, err error) {
	o = new(openTarget)
	if o.location, err = parseLocation(text); err != nil {
		return nil, err
	}
	if o.Key, err = readKey(f.keyFile); err != nil {
		return nil, err
	}
	if f.envFile != "" {
		if err := useEnvFile(f.envFile); err != nil {
			return nil, err
		}
	}
	throttle := newThrottle(f.bandwidth)
	switch o.scheme {
	case "s3":
		options := s3client.Options{AllowLinkLocal: f.allowLinkLocal, Throttle: throttle}
		keyPrefix := strings.TrimPrefix(strings.TrimSuffix(o.path, "/")+"/", "/") // "/a/b" gives "a/b/"; "/" gives ""
		store, err := target.NewBucket(ctx, options, o.host, keyPrefix, warner(r))
		o.Store, o.create, o.locate = store, store.Create, store.Locate
		return o, err
	case "dfs":
		if o.cluster, err = clientForLogin(r, o.host); err != nil {
			return nil, err
		}
		store := target.Cluster{Client: o.cluster, Dir: o.path, Replication: f.replication, Throttle: throttle}
		o.Store, o.create, o.locate = store, store.Create, store.Locate
	default:
		store := target.Local{Dir: o.path, Throttle: throttle}
		o.Store, o.create = store, store.Create
	}
	return o, nil
}

// with returns the RunE of a subcommand whose first argument is a TARGET. It opens the target, and calls do with the
// archive and the other arguments.
func (f *targetFlags) with(r *subcommand.Run, do func(ctx context.Context, a *archive.Archive, args []string) error) func(*cobra.Command, []string) error {
	return func(command *cobra.Command, args []string) error {
		o, err := f.open(command.Context(), r, args[0])
		if err != nil {
			return err
		}
		defer o.close()
		return do(command.Context(), &o.Archive, args[1:])
	}
}

// clientForLogin returns a client for the cluster of a saved login. It ignores the credential and the addresses in
// flags and environment variables, which are meant for the cluster that is being copied or restored.
func clientForLogin(r *subcommand.Run, name string) (*client.Client, error) {
	file, err := subcommand.ReadLogins()
	if err != nil {
		return nil, err
	}
	login, err := file.Find(name)
	if err != nil {
		return nil, err
	}
	return client.New(client.Config{
		NameNodes: login.NameNodes, Credential: login.Key, LatestLogin: subcommand.LatestLogin(name),
		Timeout: r.Timeout, Notice: r.Notice, Network: r.Network,
	})
}

// readKey reads the age key in a file. It returns nil if file is "", which means an unencrypted archive.
func readKey(file string) (*archive.Key, error) {
	if file == "" {
		return nil, nil
	}
	if strings.Contains(file, "AGE-SECRET-KEY-") {
		return nil, arguments.Errorf("--encryption-key takes the name of a file, not the key")
	}
	text, err := credential.ReadPrivateText(file)
	if err != nil {
		return nil, err
	}
	key, err := archive.ParseKey(text)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "%s cannot be used: %w", file, err)
	}
	return key, nil
}

// newThrottle returns a function that waits until the given bytes may be sent. It returns nil for 0, which is no limit.
func newThrottle(bytesPerSecond int64) target.Throttle {
	if bytesPerSecond == 0 {
		return nil
	}
	const burst = 64 << 10 // bytes
	limiter := rate.NewLimiter(rate.Limit(bytesPerSecond), burst)
	return func(ctx context.Context, bytes int64) (err error) {
		for ; bytes > 0 && err == nil; bytes -= burst { // WaitN refuses more than burst at a time
			err = limiter.WaitN(ctx, int(min(bytes, burst)))
		}
		return err
	}
}

// warner returns a function that prints a warning, even with --quiet: an unattended job should leave its warnings
// in its log.
func warner(r *subcommand.Run) func(string) {
	return func(message string) { r.Complain(dfs.Errorf(dfs.Invalid, "%s", message)) }
}
