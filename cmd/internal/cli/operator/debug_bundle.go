package operator

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The archive of 'dfs debug bundle' holds what all daemons of a cluster say of themselves, at a time
// when some of them may say nothing. Start reading at WriteBundle.

const (
	bundleDir         = "dfs-debug/" // the one directory of the archive
	bundleParallelism = 16           // daemons; the responses of each lie in memory for a moment
	bundleTimeout     = 30 * time.Second
)

// BundleOptions says what goes into a bundle besides the usual.
type BundleOptions struct {
	CPU    time.Duration // that the processor of each daemon is watched; 0 for not at all
	Client string        // the version of the program that collects
}

// BundleIndex is index.json, the last file of a bundle.
type BundleIndex struct {
	Created  time.Time   `json:"created"`
	Client   string      `json:"client"`
	Led      bool        `json:"led"`      // else nodes.json and fsck.json are the word of any NameNode, and may be old
	Answered []string    `json:"answered"` // IDs of daemons
	Silent   []string    `json:"silent"`   // those of which there is nothing
	Missing  []BundleGap `json:"missing"`
}

// BundleGap is a file, or the directory of a daemon, that could not be had.
type BundleGap struct {
	Name string `json:"name"`
	Why  string `json:"why"`
}

// bundlePart is a file of the bundle, and how to get it.
type bundlePart struct {
	name string
	get  func(context.Context) ([]byte, error)
}

// bundleCollector is a bundle in the making.
type bundleCollector struct {
	client  *admin.Client
	options BundleOptions

	mu      sync.Mutex // guards the rest
	archive *tar.Writer
	index   BundleIndex
}

// WriteBundle writes a bundle as tar.gz. What cannot be had is no error, and is listed in the index. It
// fails like w, when ctx ends, when no NameNode answers, and when the caller is no admin.
func WriteBundle(ctx context.Context, client *admin.Client, w io.Writer, options BundleOptions) (BundleIndex, error) {
	group, views, err := client.Members(ctx)
	if err != nil {
		return BundleIndex{}, err
	}
	zipped := gzip.NewWriter(w)
	c := &bundleCollector{client: client, options: options, archive: tar.NewWriter(zipped), index: BundleIndex{
		Created: time.Now().UTC(), Client: options.Client, Led: group.Leads(), Answered: []string{}, Silent: []string{}, Missing: []BundleGap{},
	}}
	daemons, err := client.Servers(ctx)
	if err != nil {
		c.index.Missing = append(c.index.Missing, BundleGap{"datanodes/", err.Error()})
	}
	work, working := errgroup.WithContext(ctx)
	work.SetLimit(bundleParallelism)
	for _, p := range c.ofCluster(group, views) {
		work.Go(func() error { return c.collect(working, p) })
	}
	for _, d := range daemons {
		work.Go(func() error { return c.collectDaemon(working, d) })
	}
	if err := cmp.Or(work.Wait(), ctx.Err()); err != nil {
		return BundleIndex{}, err
	}
	slices.Sort(c.index.Answered)
	slices.Sort(c.index.Silent)
	slices.SortFunc(c.index.Missing, func(a, b BundleGap) int { return cmp.Compare(a.Name, b.Name) })
	if err := c.collect(ctx, bundlePart{"index.json", func(context.Context) ([]byte, error) { return asJSON(c.index, nil) }}); err != nil {
		return BundleIndex{}, err
	}
	return c.index, errors.Join(c.archive.Close(), zipped.Close())
}

func (c *bundleCollector) ofCluster(group admin.Group, views []admin.MemberView) []bundlePart {
	fresh := admin.Stale
	if group.Leads() {
		fresh = admin.Current
	}
	own := make(map[string]any) // what each member says of the group
	for _, v := range views {
		if own[v.ID] = v.View; v.Err != nil {
			own[v.ID] = v.Err.Error()
		}
	}
	return []bundlePart{
		{"members.json", func(context.Context) ([]byte, error) {
			return asJSON(map[string]any{"group": group, "views": own}, nil)
		}},
		{"status.json", func(ctx context.Context) ([]byte, error) { return asJSON(c.client.Status(ctx)) }},
		{"events.json", func(ctx context.Context) ([]byte, error) { return asJSON(c.client.History(ctx, time.Time{})) }},
		{"nodes.json", func(ctx context.Context) ([]byte, error) { return asJSON(c.client.NodesAs(ctx, fresh)) }},
		{"fsck.json", func(ctx context.Context) ([]byte, error) { return asJSON(c.client.FsckAs(ctx, fresh)) }},
	}
}

// ofDaemon begins with what a daemon can say without a look at its state, which may stand still.
func (c *bundleCollector) ofDaemon(d admin.Server) []bundlePart {
	parts := []bundlePart{
		{"log.txt", func(ctx context.Context) ([]byte, error) { return c.client.RecentLog(ctx, d) }},
		{"goroutines.txt", func(ctx context.Context) ([]byte, error) { return c.client.Profile(ctx, d, "goroutine", true) }},
		{"heap.pprof", func(ctx context.Context) ([]byte, error) { return c.client.Profile(ctx, d, "heap", false) }},
		{"metrics.txt", func(ctx context.Context) ([]byte, error) { return c.client.MetricsOf(ctx, d) }},
		{"about.json", func(ctx context.Context) ([]byte, error) { return asJSON(c.client.About(ctx, d)) }},
	}
	if c.options.CPU > 0 {
		parts = append(parts, bundlePart{"cpu.pprof", func(ctx context.Context) ([]byte, error) { return c.client.CPUProfile(ctx, d, c.options.CPU) }})
	}
	return parts
}

func asJSON[T any](value T, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	text, err := json.MarshalIndent(value, "", "  ")
	return append(dfs.PrintableJSON(text), '\n'), err
}

// collectDaemon gives up a daemon that does not answer the first question: each further one
// would take as long.
func (c *bundleCollector) collectDaemon(ctx context.Context, d admin.Server) error {
	dir := "namenodes/"
	if d.DataNode {
		dir = "datanodes/"
	}
	if _, err := dfs.ParseNodeID(d.ID); err != nil || strings.Trim(d.ID, ".") == "" { // it is to be the name of a directory
		return c.add(dir+dfs.Printable(d.ID), nil, dfs.Errorf(dfs.Invalid, "its ID cannot be the name of a directory"))
	}
	dir += d.ID + "/"
	for i, p := range c.ofDaemon(d) {
		content, err := c.get(ctx, p)
		if i == 0 {
			code := dfs.CodeOf(err)
			if code == dfs.Forbidden || code == dfs.Unauthenticated {
				return err // a bundle of nothing would hide that
			}
			silent := code == dfs.Unavailable || code == dfs.Timeout
			if c.note(d.ID, silent); silent {
				return c.add(dir, nil, err)
			}
		}
		if err := c.add(dir+p.name, content, err); err != nil {
			return err
		}
	}
	return nil
}

func (c *bundleCollector) note(id string, silent bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if silent {
		c.index.Silent = append(c.index.Silent, id)
	} else {
		c.index.Answered = append(c.index.Answered, id)
	}
}

func (c *bundleCollector) get(ctx context.Context, p bundlePart) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, bundleTimeout+c.options.CPU)
	defer cancel()
	return p.get(ctx)
}

func (c *bundleCollector) collect(ctx context.Context, p bundlePart) error {
	content, err := c.get(ctx, p)
	return c.add(p.name, content, err)
}

// add puts a file into the archive, or why it is missing into the index. It fails like the writer.
func (c *bundleCollector) add(name string, content []byte, missing error) error {
	if !strings.HasSuffix(name, ".pprof") { // which is compressed, and holds no text but names of functions
		content = credential.Redact(content)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if missing != nil {
		c.index.Missing = append(c.index.Missing, BundleGap{name, missing.Error()})
		return nil
	}
	if err := c.archive.WriteHeader(&tar.Header{Name: bundleDir + name, Mode: 0o600, Size: int64(len(content)), ModTime: c.index.Created}); err != nil {
		return err
	}
	_, err := c.archive.Write(content)
	return err
}
