package sites

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/migrate/s3import"
)

// Import returns the subcommand that copies buckets from another store.
func Import(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "import s3://[BUCKET[/PREFIX]] DIR",
		Short: "Copy buckets from another S3 store",
		Long: `Copy objects with their versions, locks, metadata, tags, times, ETags and checksums, and a bucket's
CORS and lifecycle rules. DIR becomes the bucket or the prefix. Without one, each bucket becomes a
directory in DIR. AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY name the source.
What is encrypted there goes only into a cluster that requires encryption at rest.

Objects with the same size, ETag and time are skipped, so running it again resumes and catches
up. What was written here since is named and kept, unless --overwrite is given. Nothing is deleted.`,
		Example: `  dfs import s3:// /s3
  dfs import s3:// /s3 --verify
  dfs import s3://photos/2030 /photos --current-only --dry-run`,
		Args: cobra.ExactArgs(2),
	}
	var options s3import.Options
	flags := command.Flags()
	flags.BoolVar(&options.CurrentOnly, "current-only", false, "leave out versioning, noncurrent versions, delete markers, retention and legal holds")
	versions := flags.Bool("versions", true, "the opposite of --current-only")
	flags.BoolVar(&options.Unencrypted, "unencrypted", false, "also copy encrypted objects into a cluster that does not require encryption at rest")
	flags.BoolVar(&options.OpaqueETags, "opaque-etags", false, "do not check content against ETags that look like an MD5, for a store whose ETags are none")
	flags.BoolVar(&options.Verify, "verify", false, "change nothing; name each difference in objects, locks and settings, and exit 1 if there is one")
	flags.BoolVar(&options.Overwrite, "overwrite", false, "also replace objects and settings that were changed here")
	flags.BoolVarP(&options.DryRun, "dry-run", "n", false, "print what would be copied")
	addReplicationFlag(command, &options.Replication, "keep `N` replicas (default: the cluster's)")
	addLinkLocalFlag(command, &options.Source.AllowLinkLocal)
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		var err error
		options.Bucket, options.Prefix, err = parseImportSource(args[0])
		if err != nil {
			return err
		}
		dir, err := arguments.RemotePath(args[1])
		if err != nil {
			return err
		}
		if options.Verify && options.DryRun {
			return arguments.Errorf("--verify changes nothing, so it takes no --dry-run")
		}
		asksForVersions := flags.Changed("versions") && *versions
		if options.CurrentOnly && asksForVersions {
			return arguments.Errorf("--current-only leaves out what --versions brings; give one of them")
		}
		if !*versions {
			options.CurrentOnly = true
		}
		options.Dir = dir.String()
		options.Failed, options.Warn = r.Complain, warner(r)
		options.Planned = func(url string, size int64) { // Run.Execute reports a failure to print
			_ = r.Show(map[string]any{"action": "copy", "url": url, "size": size}, "copy %s", display.Quoted(url))
		}
		progress, stop := showProgress(r, "%d objects seen, %s read")
		options.Progress = progress
		result, err := s3import.Import(ctx, c, options)
		stop()
		interrupted := err != nil && errors.Is(ctx.Err(), context.Canceled)
		wasCopying := !options.Verify && !options.DryRun
		if interrupted && wasCopying {
			return errors.New("interrupted; repeat the command, and it skips what has arrived")
		}
		if err != nil {
			return err
		}
		return showImport(r, &options, result)
	})
	return command
}

// parseImportSource parses s3://[BUCKET[/PREFIX]]. A prefix that is not empty gets a slash at its end.
func parseImportSource(text string) (bucket, prefix string, err error) {
	rest, isS3 := strings.CutPrefix(text, "s3://")
	bucket, prefix, _ = strings.Cut(rest, "/")
	looksLikeEndpoint := strings.ContainsAny(bucket, ":@?#") // it has a port, a password or a query
	prefixWithoutBucket := bucket == "" && rest != ""
	if !isS3 || looksLikeEndpoint || prefixWithoutBucket {
		return "", "", arguments.Errorf("the source is s3://, s3://BUCKET or s3://BUCKET/PREFIX; its endpoint and key go into the AWS_ variables")
	}
	if prefix != "" && !strings.HasSuffix(prefix, "/") {
		prefix += "/"
	}
	return bucket, prefix, nil
}

// showImport prints the result of an import. It returns subcommand.ErrReported if any object failed or differs.
func showImport(r *subcommand.Run, options *s3import.Options, result s3import.Result) (err error) {
	for _, what := range result.LeftBehind {
		options.Warn("left behind at " + what)
	}
	switch {
	case options.Verify:
		err = r.Show(result, "%d objects are equal, %d differ", result.Equal, result.Failed)
	case options.DryRun:
		err = r.Show(result, "%d objects would be copied (%s), %d are already there", result.Copied, health.Size(result.Bytes), result.Equal)
	default:
		err = r.Show(result, "%d objects copied (%s), %d already there, %d failed", result.Copied, health.Size(result.Bytes), result.Equal, result.Failed)
	}
	if result.FromMinIO && !options.Verify {
		options.Warn("MinIO lets web pages of all origins use its buckets. If browsers upload or download here: dfs admin config set s3-cors-origins '*'")
		options.Warn("MinIO drops a slash at the start of a key. If applications use keys like /a/b: dfs admin config set s3-trim-leading-slash true")
	}
	if result.Failed > 0 {
		return cmp.Or(err, subcommand.ErrReported)
	}
	return err
}
