package buckets

import (
	"cmp"
	"context"
	"errors"
	"path"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3bucket"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// maxFile bounds a JSON file, which may be indented.
const maxFile = 1 << 20

// run is a run of one of the subcommands.
type run struct {
	*verb.Run
	root     string // the directory of the buckets
	settings s3bucket.Settings
}

// Command returns 'dfs bucket'.
func Command(parent *verb.Run) *cobra.Command {
	r := &run{Run: parent}
	command := verb.Family("bucket", "Create S3 buckets, and set their versioning, lifecycle, policy and CORS",
		r.ls(), r.create(), r.rm(), r.show(), r.versioning(), r.lifecycle(), r.policy(), r.cors(), r.presign())
	for _, subcommand := range command.Commands() {
		subcommand.Flags().StringVar(&r.root, "buckets", "", "`DIRECTORY` of the buckets (default: the cluster's s3-root)")
	}
	return command
}

// With is that of verb.Run, and first reads the settings of the cluster.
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
	return r.ReadText(ctx, strings.TrimPrefix(name, "file://"), maxFile)
}

// split reads NAME/KEY, also as s3://NAME/KEY or as a path in the directory of the buckets.
func (r *run) split(arg string) (name, key string) {
	rest, isURL := strings.CutPrefix(arg, "s3://")
	if !isURL {
		rest = strings.TrimPrefix(arg, strings.TrimSuffix(r.root, "/")+"/")
	}
	name, key, _ = strings.Cut(rest, "/")
	return name, key
}

// nameOf refuses a key after the name: a setting that was meant for a prefix must not reach the whole bucket.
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

// onBucket runs a subcommand whose first argument is a bucket that exists.
func (r *run) onBucket(f func(ctx context.Context, c *client.Client, bucket client.Entry, rest []string) error) func(*cobra.Command, []string) error {
	return r.With(func(ctx context.Context, c *client.Client, args []string) error {
		bucket, err := r.find(ctx, c, args[0])
		if err != nil {
			return err
		}
		return f(ctx, c, bucket, args[1:])
	})
}

// changed is what create and rm print with --json.
type changed struct {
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
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		name, err := r.nameOf(args[0])
		if err != nil {
			return err
		}
		dir := path.Join(r.root, name)
		err = s3bucket.Create(ctx, c, r.root, name)
		if errors.Is(err, client.ErrNotFound) { // how a path looks to a key that may not see it
			return dfs.Errorf(dfs.Forbidden, "you may not create the bucket %s; that needs the grant write:%s", name, dir)
		}
		if err != nil {
			return err
		}
		if *versioning || *lock {
			if err := c.Bucket(dir).SetVersioning(ctx, true); err != nil {
				return dfs.Errorf(dfs.CodeOf(err), "the bucket %s is created, but without versioning: %w", name, err)
			}
		}
		if *lock {
			if err := c.Bucket(dir).SetObjectLock(ctx, client.DefaultRetention{}); err != nil {
				return dfs.Errorf(dfs.CodeOf(err), "the bucket %s is created, but without object lock: %w", name, err)
			}
		}
		return r.Show(changed{name, dir}, "created the bucket %s", name)
	})
	return command
}

func (r *run) rm() *cobra.Command {
	return &cobra.Command{
		Use:     "rm NAME...",
		Aliases: []string{"rb"},
		Short:   "Remove empty buckets",
		Long: `Remove empty buckets, with their settings and unfinished multipart uploads.
A bucket that has objects or versions is refused.`,
		Example: "  dfs bucket rm scratch",
		Args:    cobra.MinimumNArgs(1),
		RunE: r.With(func(ctx context.Context, c *client.Client, args []string) error {
			return verb.Each(ctx, r.Run, args, func(arg string) error { return r.remove(ctx, c, arg) })
		}),
	}
}

func (r *run) remove(ctx context.Context, c *client.Client, arg string) error {
	bucket, err := r.find(ctx, c, arg)
	if err != nil {
		return err
	}
	switch err := s3bucket.Remove(ctx, c, bucket.Path, nil); {
	case errors.Is(err, s3bucket.ErrHasObjects):
		return dfs.Errorf(dfs.NotEmpty, "the bucket %s is not empty; 'dfs rm -r %s' moves it to the trash with its objects", bucket.Name, arguments.Quote(bucket.Path))
	case errors.Is(err, s3bucket.ErrHasVersions):
		return dfs.Errorf(dfs.NotEmpty, "the bucket %s is not empty; 'dfs versions rm --all %s' moves all its versions to the trash", bucket.Name, arguments.Quote(bucket.Path))
	case err != nil:
		return err
	}
	return r.Show(changed{bucket.Name, bucket.Path}, "removed the bucket %s", bucket.Name)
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
			if len(rest) > 0 {
				word := strings.ToLower(rest[0])
				enable := word == "enable" || word == "enabled"
				if !enable && word != "suspend" && word != "suspended" {
					return arguments.Errorf("write enable or suspend after the name of the bucket, not %.40q", rest[0])
				}
				if err := c.Bucket(bucket.Path).SetVersioning(ctx, enable); err != nil {
					return err
				}
			}
			config, err := c.Bucket(bucket.Path).Config(ctx)
			if err != nil {
				return err
			}
			state := versioningOf(config)
			return r.Show(map[string]string{"name": bucket.Name, "versioning": state}, "versioning of %s is %s", bucket.Name, state)
		}),
	}
}
