package buckets

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/client/s3bucket"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// maxFile bounds a JSON file, which may be indented.
const maxFile = 1 << 20

// run is the state of one run of a 'dfs bucket' subcommand.
type run struct {
	*subcommand.Run
	root     string            // the directory of the buckets
	settings s3bucket.Settings // the cluster's S3 settings; read by With
}

// Command returns 'dfs bucket'.
func Command(parent *subcommand.Run) *cobra.Command {
	r := &run{Run: parent}
	command := subcommand.Family("bucket", "Create S3 buckets, and set their versioning, lifecycle, policy and CORS",
		r.ls(), r.create(), r.rm(), r.show(), r.versioning(), r.lifecycle(), r.policy(), r.cors(), r.presign())
	for _, child := range command.Commands() {
		child.Flags().StringVar(&r.root, "buckets", "", "`DIRECTORY` of the buckets (default: the cluster's s3-root)")
	}
	return command
}

// With is subcommand.Run.With, but reads the S3 settings of the cluster before it calls f.
func (r *run) With(f func(ctx context.Context, c *client.Client, args []string) error, change ...func(*client.Config)) func(*cobra.Command, []string) error {
	return r.Run.With(func(ctx context.Context, c *client.Client, args []string) (err error) {
		if r.settings, err = s3bucket.ReadSettings(ctx, admin.New(c)); err != nil {
			return err
		}
		r.root = cmp.Or(r.root, r.settings.Root())
		return f(ctx, c, args)
	}, change...)
}

// readFile returns the text of --file, which may be written file://NAME as for aws.
func (r *run) readFile(ctx context.Context, name string) (string, error) {
	text, err := r.ReadJSON(ctx, strings.TrimPrefix(name, "file://"), maxFile)
	if err != nil {
		return "", err
	}
	return withoutChanged(text)
}

// withoutChanged removes the field "changed" from a JSON object. --json adds that field to its output after a change,
// and --file must accept such output. Any other text stays as it is.
func withoutChanged(text string) (string, error) {
	var fields map[string]json.RawMessage
	if json.Unmarshal([]byte(text), &fields) != nil || fields["changed"] == nil { // no object, or nothing to remove
		return text, nil
	}
	delete(fields, "changed")
	document, err := display.JSON(fields, "")
	return strings.TrimSpace(string(document)), err
}

// split returns the bucket name and the object key in an argument of the form NAME/KEY, s3://NAME/KEY or
// ROOT/NAME/KEY. The key may be empty.
func (r *run) split(arg string) (name, key string) {
	rest, isURL := strings.CutPrefix(arg, "s3://")
	if !isURL {
		rest = strings.TrimPrefix(arg, strings.TrimSuffix(r.root, "/")+"/")
	}
	name, key, _ = strings.Cut(rest, "/")
	return name, key
}

// nameOf returns the bucket name in an argument. It refuses an object key after the name, so that a setting that was
// meant for a prefix is not applied to the whole bucket.
func (r *run) nameOf(arg string) (string, error) {
	name, key := r.split(arg)
	if key != "" {
		return "", arguments.Errorf("%.80q is not the name of a bucket; give only the name, and a prefix with --prefix", arg)
	}
	return name, nil
}

// find returns the entry of the bucket that an argument names.
func (r *run) find(ctx context.Context, c *client.Client, arg string) (client.Entry, error) {
	name, err := r.nameOf(arg)
	if err != nil {
		return client.Entry{}, err
	}
	if !s3meta.IsBucketName(name) {
		return client.Entry{}, arguments.Errorf("%.80q is not the name of a bucket; 'dfs bucket ls' lists them", arg)
	}
	dir := path.Join(r.root, name)
	bucket, err := c.Lstat(ctx, dir) // S3 follows no symbolic link
	if errors.Is(err, client.ErrNotFound) {
		return bucket, dfs.Errorf(dfs.NotFound, "there is no bucket %s that you may see; 'dfs bucket ls' lists them", name)
	}
	if err == nil && !bucket.IsDir() {
		return bucket, dfs.Errorf(dfs.NotDirectory, "%s is not a directory, so it is not a bucket", dir)
	}
	bucket.Name, bucket.Path = name, dir
	return bucket, err
}

// onBucket returns the RunE of a subcommand whose first argument is an existing bucket. f gets the other arguments.
func (r *run) onBucket(f func(ctx context.Context, c *client.Client, bucket client.Entry, rest []string) error) func(*cobra.Command, []string) error {
	return r.With(func(ctx context.Context, c *client.Client, args []string) error {
		bucket, err := r.find(ctx, c, args[0])
		if err != nil {
			return err
		}
		return f(ctx, c, bucket, args[1:])
	})
}

// bucketResult is what create and rm print with --json.
type bucketResult struct {
	Name string `json:"name"`
	Path string `json:"path"`
}

func (r *run) create() *cobra.Command {
	command := &cobra.Command{
		Use:     "create NAME",
		Aliases: []string{"mb"},
		Short:   "Create a bucket",
		Example: "  dfs bucket create photos\n  dfs bucket create backups --versioning",
		Args:    cobra.ExactArgs(1),
	}
	versioning := command.Flags().Bool("versioning", false, "keep every version of its objects")
	lock := command.Flags().Bool("object-lock", false, "let S3 clients lock versions; includes --versioning, and cannot be turned off")
	ifNotExists := subcommand.IfNotExists(command, "the bucket")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		name, err := r.nameOf(args[0])
		if err != nil {
			return err
		}
		dir := path.Join(r.root, name)
		report := func(changed bool) error {
			var result any = bucketResult{name, dir}
			if *ifNotExists { // without the flag there is no "changed", because scripts compare the whole object
				result = subcommand.WithChanged(result, changed)
			}
			return r.Show(result, "created the bucket %s", name)
		}
		wantVersioning := *versioning || *lock // object lock needs versioning
		err = s3bucket.Create(ctx, c, r.root, name)
		if *ifNotExists && errors.Is(err, client.ErrExists) {
			if err := r.checkExisting(ctx, c, name, command.Flags().Changed, wantVersioning, *lock); err != nil {
				return err
			}
			return report(false)
		}
		if errors.Is(err, client.ErrNotFound) { // the cluster reports a path that the key may not see as missing
			return dfs.Errorf(dfs.Forbidden, "you may not create the bucket %s; that needs the grant write:%s", name, dir)
		}
		if err != nil {
			return err
		}
		if wantVersioning {
			if err := c.Bucket(dir).SetVersioning(ctx, true); err != nil {
				return dfs.Errorf(dfs.CodeOf(err), "the bucket %s is created, but without versioning: %w", name, err)
			}
		}
		if *lock {
			if err := c.Bucket(dir).SetObjectLock(ctx, client.DefaultRetention{}); err != nil {
				return dfs.Errorf(dfs.CodeOf(err), "the bucket %s is created, but without object lock: %w", name, err)
			}
		}
		return report(true)
	})
	return command
}

// checkExisting returns an error if an existing bucket differs from what the flags of 'create --if-not-exists' ask
// for. A flag that is left out accepts either state, while an explicit --versioning=false or --object-lock=false
// requires the feature to be off. given tells whether a flag is on the command line.
func (r *run) checkExisting(ctx context.Context, c *client.Client, name string, given func(flag string) bool, wantVersioning, wantLock bool) error {
	bucket, err := r.find(ctx, c, name)
	if err != nil {
		return err
	}
	config, err := c.Bucket(bucket.Path).Config(ctx)
	if err != nil {
		return err
	}
	versioned := config.Versioning == client.VersioningEnabled
	wantNoLock := given("object-lock") && !wantLock
	wantNoVersioning := given("versioning") && !wantVersioning
	switch {
	case wantLock && !config.ObjectLock:
		return dfs.Errorf(dfs.Exists, "the bucket %s exists, but without object lock", name)
	case wantNoLock && config.ObjectLock:
		return dfs.Errorf(dfs.Exists, "the bucket %s exists, but with object lock", name)
	case wantVersioning && !versioned:
		return dfs.Errorf(dfs.Exists, "the bucket %s exists, but its versioning is %s; 'dfs bucket versioning %[1]s enable' changes that", name, versioningOf(config))
	case wantNoVersioning && versioned:
		return dfs.Errorf(dfs.Exists, "the bucket %s exists, but its versioning is enabled", name)
	}
	return nil
}

func (r *run) rm() *cobra.Command {
	command := &cobra.Command{
		Use:     "rm NAME...",
		Aliases: []string{"rb"},
		Short:   "Remove empty buckets",
		Long: `Remove empty buckets, with their settings and unfinished multipart uploads.
A bucket that has objects or versions is refused.`,
		Example: "  dfs bucket rm scratch",
		Args:    cobra.MinimumNArgs(1),
	}
	ifExists := subcommand.IfExists(command, "the bucket")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		return subcommand.Each(ctx, r.Run, args, func(arg string) error { return r.remove(ctx, c, arg, *ifExists) })
	})
	return command
}

// remove removes one empty bucket. With ifExists, a missing one is reported as unchanged.
func (r *run) remove(ctx context.Context, c *client.Client, arg string, ifExists bool) error {
	name, _ := r.split(arg)
	dir := path.Join(r.root, name)
	report := func(changed bool) error {
		return r.Show(subcommand.WithChanged(bucketResult{name, dir}, changed), "removed the bucket %s", name)
	}
	bucket, findErr := r.find(ctx, c, arg)
	// Nothing is removed yet: RemovedAt only decides whether --if-exists excuses a missing bucket.
	found, err := subcommand.RemovedAt(ctx, c, dir, findErr, ifExists)
	if err != nil {
		return err
	}
	if !found {
		return report(false)
	}
	grants, err := s3bucket.Grants(ctx, c, bucket.Path) // by access key; they outlast the bucket, see the notice below
	if err != nil {
		return err
	}
	switch err := s3bucket.Remove(ctx, c, bucket.Path, nil); {
	case errors.Is(err, s3bucket.ErrHasObjects):
		return dfs.Errorf(dfs.NotEmpty, "the bucket %s is not empty; 'dfs rm -r %s' moves it to the trash with its objects", bucket.Name, dfs.ShellQuote(bucket.Path))
	case errors.Is(err, s3bucket.ErrHasVersions):
		return dfs.Errorf(dfs.NotEmpty, "the bucket %s is not empty; 'dfs versions rm --all %s' moves all its versions to the trash", bucket.Name, dfs.ShellQuote(bucket.Path))
	case err != nil:
		return err
	}
	if len(grants) > 0 {
		r.Notice("these keys keep their grants, which would open a new bucket " + bucket.Name + ": " + strings.Join(slices.Sorted(maps.Keys(grants)), ", "))
	}
	return report(true)
}

func (r *run) versioning() *cobra.Command {
	return &cobra.Command{
		Use:   "versioning NAME [enable | suspend]",
		Short: "Show, enable or suspend the versioning of a bucket",
		Long: `Show, enable or suspend the versioning of a bucket. While it is enabled, a write adds a
version and a delete adds a marker. Suspending keeps the versions that exist.
'dfs versions' lists and restores them.`,
		Example: "  dfs bucket versioning photos enable",
		Args:    cobra.RangeArgs(1, 2),
		RunE: r.onBucket(func(ctx context.Context, c *client.Client, bucket client.Entry, rest []string) error {
			var changed bool
			if len(rest) > 0 {
				word := strings.ToLower(rest[0])
				enable := word == "enable" || word == "enabled"
				suspend := word == "suspend" || word == "suspended"
				if !enable && !suspend {
					return arguments.Errorf("write enable or suspend after the name of the bucket, not %.40q", rest[0])
				}
				var err error
				changed, err = r.Changes(
					func() (any, error) { return c.Bucket(bucket.Path).Config(ctx) },
					func() error { return c.Bucket(bucket.Path).SetVersioning(ctx, enable) })
				if err != nil {
					return err
				}
			}
			config, err := c.Bucket(bucket.Path).Config(ctx)
			if err != nil {
				return err
			}
			state := versioningOf(config)
			var result any = map[string]string{"name": bucket.Name, "versioning": state}
			if len(rest) > 0 {
				result = subcommand.WithChanged(result, changed)
			}
			return r.Show(result, "versioning of %s is %s", bucket.Name, state)
		}),
	}
}
