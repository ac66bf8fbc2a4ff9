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

// This file writes the archive of 'dfs debug bundle': the logs, metrics and profiles of all daemons. It must work
// while some daemons do not respond. Start reading at WriteBundle.

const (
	bundleDir         = "dfs-debug/"     // the one directory of the archive
	bundleParallelism = 16               // daemons that are asked at once; limited because responses are held in memory
	bundleTimeout     = 30 * time.Second // for each file, plus the length of the CPU profile
)

// BundleOptions says what goes into a bundle besides the usual.
type BundleOptions struct {
	CPU    time.Duration // length of the CPU profile of each daemon; 0 for none
	Client string        // the version of the program that collects
}

// BundleIndex is index.json, the last file of a bundle.
type BundleIndex struct {
	Created  time.Time   `json:"created"`
	Client   string      `json:"client"`
	Led      bool        `json:"led"`      // there was a leader; if not, nodes.json and fsck.json may be stale
	Answered []string    `json:"answered"` // IDs of daemons
	Silent   []string    `json:"silent"`   // IDs of the daemons that did not respond
	Missing  []BundleGap `json:"missing"`
}

// BundleGap is a file, or the directory of a daemon, that could not be collected.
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

// WriteBundle writes a bundle to w as tar.gz. A part that cannot be collected is listed in the index, and is not
// an error. WriteBundle fails if w fails, ctx ends, no NameNode responds, or the caller is not an admin.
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
	if err != nil { // the NameNodes are still returned if only the DataNodes cannot be listed
		c.index.Missing = append(c.index.Missing, BundleGap{"datanodes/", err.Error()})
	}
	work, workCtx := errgroup.WithContext(ctx)
	work.SetLimit(bundleParallelism)
	for _, p := range c.clusterParts(group, views) {
		work.Go(func() error { return c.collect(workCtx, p) })
	}
	for _, d := range daemons {
		work.Go(func() error { return c.collectDaemon(workCtx, d) })
	}
	if err := cmp.Or(work.Wait(), ctx.Err()); err != nil {
		return BundleIndex{}, err
	}
	slices.Sort(c.index.Answered)
	slices.Sort(c.index.Silent)
	slices.SortFunc(c.index.Missing, func(a, b BundleGap) int { return cmp.Compare(a.Name, b.Name) })
	indexPart := bundlePart{"index.json", func(context.Context) ([]byte, error) { return asJSON(c.index, nil) }}
	if err := c.collect(ctx, indexPart); err != nil {
		return BundleIndex{}, err
	}
	return c.index, errors.Join(c.archive.Close(), zipped.Close())
}

// clusterParts returns the files that describe the whole cluster. Without a leader they come from any NameNode.
func (c *bundleCollector) clusterParts(group admin.Group, views []admin.MemberView) []bundlePart {
	fresh := admin.Stale
	if group.Leads() {
		fresh = admin.Current
	}
	viewByID := make(map[string]any) // each member's view of the group, or the error of asking for it
	for _, v := range views {
		viewByID[v.ID] = v.View
		if v.Err != nil {
			viewByID[v.ID] = v.Err.Error()
		}
	}
	return []bundlePart{
		{"members.json", func(context.Context) ([]byte, error) {
			return asJSON(map[string]any{"group": group, "views": viewByID}, nil)
		}},
		{"status.json", func(ctx context.Context) ([]byte, error) { return asJSON(c.client.Status(ctx)) }},
		{"events.json", func(ctx context.Context) ([]byte, error) { return asJSON(c.client.History(ctx, time.Time{})) }},
		{"nodes.json", func(ctx context.Context) ([]byte, error) { return asJSON(c.client.NodesAs(ctx, fresh)) }},
		{"fsck.json", func(ctx context.Context) ([]byte, error) { return asJSON(c.client.FsckAs(ctx, fresh)) }},
	}
}

// daemonParts returns the files to collect from one daemon. Those that do not need the daemon's state come first,
// because access to that state may hang.
func (c *bundleCollector) daemonParts(d admin.Server) []bundlePart {
	const asText, asPprof = true, false
	parts := []bundlePart{
		{"log.txt", func(ctx context.Context) ([]byte, error) { return c.client.RecentLog(ctx, d) }},
		{"goroutines.txt", func(ctx context.Context) ([]byte, error) { return c.client.Profile(ctx, d, "goroutine", asText) }},
		{"heap.pprof", func(ctx context.Context) ([]byte, error) { return c.client.Profile(ctx, d, "heap", asPprof) }},
		{"metrics.txt", func(ctx context.Context) ([]byte, error) { return c.client.MetricsOf(ctx, d) }},
		{"about.json", func(ctx context.Context) ([]byte, error) { return asJSON(c.client.About(ctx, d)) }},
	}
	if c.options.CPU > 0 {
		parts = append(parts, bundlePart{"cpu.pprof", func(ctx context.Context) ([]byte, error) { return c.client.CPUProfile(ctx, d, c.options.CPU) }})
	}
	return parts
}

// asJSON encodes the result of a request as indented JSON, or passes on the request's error.
func asJSON[T any](value T, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	text, err := json.MarshalIndent(value, "", "  ")
	return append(dfs.PrintableJSON(text), '\n'), err
}

// collectDaemon adds the files of one daemon. It skips a daemon that does not respond to the first request,
// because each further request would wait as long.
func (c *bundleCollector) collectDaemon(ctx context.Context, d admin.Server) error {
	dir := "namenodes/"
	if d.DataNode {
		dir = "datanodes/"
	}
	// The ID becomes the name of a directory, so it must not be "." or ".." either.
	if _, err := dfs.ParseNodeID(d.ID); err != nil || strings.Trim(d.ID, ".") == "" {
		return c.add(dir+dfs.Printable(d.ID), nil, dfs.Errorf(dfs.Invalid, "its ID cannot be the name of a directory"))
	}
	dir += d.ID + "/"
	for i, p := range c.daemonParts(d) {
		content, err := c.get(ctx, p)
		if i == 0 { // the first request shows whether the daemon responds
			code := dfs.CodeOf(err)
			if code == dfs.Forbidden || code == dfs.Unauthenticated {
				return err // an empty bundle would hide that the caller lacks the rights
			}
			silent := code == dfs.Unavailable || code == dfs.Timeout
			c.recordResponse(d.ID, silent)
			if silent {
				return c.add(dir, nil, err)
			}
		}
		if err := c.add(dir+p.name, content, err); err != nil {
			return err
		}
	}
	return nil
}

// recordResponse records in the index whether a daemon has responded.
func (c *bundleCollector) recordResponse(id string, silent bool) {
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

// add puts a file into the archive, with credentials redacted. If missing is not nil, it records that error in the
// index instead. It fails only if the archive cannot be written.
func (c *bundleCollector) add(name string, content []byte, missing error) error {
	if !strings.HasSuffix(name, ".pprof") { // a profile is compressed, and its only text is function names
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
