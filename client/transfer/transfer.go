package transfer

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/bmatcuk/doublestar/v4"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Existing says what becomes of a file that exists at the target with other content.
type Existing int

// The choices.
const (
	Refuse Existing = iota // it stays, and counts as failed
	Overwrite
	Skip
	IfNewer // overwrite it when the source is newer, else skip
)

// Options say how a tree is moved. With the zero value, nothing at the target is replaced.
// Existing: Overwrite, Preserve and Delete together make the target a mirror.
type Options struct {
	Existing Existing
	Preserve bool // permissions and times; symbolic links stay links in any case
	Checksum bool // compare CRC-32C also when size and time are the same
	Delete   bool // what the source does not have: into the trash of a cluster, locally for good
	DryRun   bool // only tell what would be done
	// A link that is named as a tree is followed, unless these say no. Set TargetAsIs when you have
	// made up the last name of the target from what others control.
	SourceAsIs, TargetAsIs bool
	Filter
	Upload client.UploadOptions // of which Replication and ChunkSize count

	// These are called one at a time, and may be nil.
	Start    func(bytes int64) // with what may have to move, once both trees are read
	Progress func(bytes int64) // with bytes of those that are dealt with
	Report   func(Step)
}

// Filter chooses files by patterns like *.log or build/**/*.o. One with a slash is matched
// against the path within the tree, one without against each name. What is left out is neither
// copied nor deleted.
type Filter struct {
	Exclude []string // files, and directories with all that is in them
	Include []string // when there are any, files that match none are left out
}

// Check refuses a pattern that is none.
func (f Filter) Check() error {
	for _, pattern := range slices.Concat(f.Exclude, f.Include) {
		if strings.Trim(pattern, "/") == "" || !doublestar.ValidatePattern(pattern) {
			return dfs.Errorf(dfs.Invalid, "%q is not a pattern; write it like '*.log' or 'build/**/*.o'", pattern)
		}
	}
	return nil
}

func (f Filter) omits(key string, isDir bool) bool {
	matches := func(pattern string) bool {
		pattern, onlyDirs := strings.CutSuffix(pattern, "/")
		name := key
		if !strings.Contains(pattern, "/") {
			name = path.Base(key)
		}
		return (isDir || !onlyDirs) && doublestar.MatchUnvalidated(strings.TrimPrefix(pattern, "/"), name)
	}
	return slices.ContainsFunc(f.Exclude, matches) || !isDir && len(f.Include) > 0 && !slices.ContainsFunc(f.Include, matches)
}

// Actions of a Step.
const (
	Copied  = "copy"
	Made    = "mkdir"
	Updated = "update" // permissions or time
	Deleted = "delete"
	Failed  = "fail"
	Noticed = "notice" // nothing is wrong, but somebody should know
)

// Step is something that was done, or could not be.
type Step struct {
	Action string
	Path   string
	Bytes  int64 // that have moved
	Err    error // of Failed and Noticed
}

// Summary counts what became of files and links.
type Summary struct {
	Copied  int64 `json:"copied"`
	Deleted int64 `json:"deleted"`
	Bytes   int64 `json:"bytes"`   // that have moved
	Failed  int64 `json:"failed"`  // also directories
	Skipped int64 `json:"skipped"` // the same on both sides, or left alone as was asked
}

// ErrIncomplete says that some files have failed, and the others are done. Options.Report was
// told which.
var ErrIncomplete = errors.New("some files could not be transferred")

// UploadTree makes the remote path a copy of a local directory or file.
func UploadTree(ctx context.Context, c *client.Client, from, to string, o Options) (Summary, error) {
	source, target := &local{from}, &remote{c, to}
	r := &run{Options: o, source: source, target: target}
	r.move = func(ctx context.Context, it, old *item, progress func(int64)) (int64, error) {
		file, err := source.open(ctx, c, it)
		if err != nil {
			return 0, err
		}
		defer file.Close() // only read from
		options := client.UploadOptions{
			Size: file.Size(), Replication: o.Upload.Replication, ChunkSize: o.Upload.ChunkSize, Overwrite: old != nil, Late: true, Check: file.Check, Progress: progress,
		}
		options.Journal = Journal(source.path(it.key), target.path(it.key), options)
		if options.Attributes, err = it.attributes(o.Preserve); err != nil {
			return 0, err
		}
		result, err := c.Upload(ctx, target.path(it.key), file, options)
		return result.Size - result.Resumed, err
	}
	return r.do(ctx)
}

// DownloadTree makes the local path a copy of a remote directory or file.
func DownloadTree(ctx context.Context, c *client.Client, from, to string, o Options) (Summary, error) {
	source, target := &remote{c, from}, &local{to}
	r := &run{Options: o, source: source, target: target}
	r.move = func(ctx context.Context, it, old *item, progress func(int64)) (int64, error) {
		if err := target.clear(it, old); err != nil {
			return 0, err
		}
		var resumed int64
		layout, err := c.DownloadFile(ctx, source.path(it.key), target.path(it.key), client.DownloadOptions{
			Preserve: o.Preserve, KeepPartial: it.size > smallFile, Progress: progress, Resumed: func(bytes int64) { resumed = bytes },
		})
		return layout.Size - resumed, err
	}
	return r.do(ctx)
}

// CopyTree makes one remote path a copy of another, file by file and without moving a byte.
// Where nothing has to be merged or left out, Client.CopyAll does that at once.
func CopyTree(ctx context.Context, c *client.Client, from, to string, o Options) (Summary, error) {
	o.Checksum = true // it reads no data, and files of one commit have the same time
	realFrom, errFrom := c.RealPath(ctx, from)
	realTo, errTo := c.RealPath(ctx, to)
	if err := cmp.Or(errFrom, errTo); err != nil {
		return Summary{}, err
	}
	if contains(realFrom, realTo) || contains(realTo, realFrom) {
		return Summary{}, dfs.Errorf(dfs.Invalid, "%s cannot be copied into itself or over what it lies in; choose another place than %s", from, to)
	}
	source, target := &remote{c, from}, &remote{c, to}
	r := &run{Options: o, source: source, target: target}
	r.move = func(ctx context.Context, it, old *item, _ func(int64)) (int64, error) {
		return 0, c.Copy(ctx, source.path(it.key), target.path(it.key), client.Placing{Replace: old != nil})
	}
	return r.do(ctx)
}

// contains tells whether a walk of a directory comes to a path. None goes into a snapshot.
func contains(dir, path string) bool {
	rest, within := strings.CutPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/")
	return within && !strings.HasPrefix(rest, dfs.SnapshotDir+"/")
}
