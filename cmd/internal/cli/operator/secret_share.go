package operator

import (
	"errors"
	"io/fs"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
)

func secretShare(run *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:   "share FILE...",
		Short: "Give several servers on this machine the same secret",
		Long: `Write each FILE that is missing, with the secret of the others. If all are missing, they
get a new secret. A file that exists is never changed.

The compose file runs this before its servers, so that it can lose any one volume.`,
		Example: "  dfs secret share /srv/dfs1/secret /srv/dfs2/secret /srv/dfs3/secret",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(_ *cobra.Command, files []string) error {
			written, err := shareSecret(files)
			if err != nil {
				return err
			}
			result := map[string]any{"changed": len(written) > 0, "written": written}
			return run.Show(result, "%d of %d files were missing, and have the secret now", len(written), len(files))
		},
	}
}

// shareSecret writes the secret of the files that exist to those that are missing, and returns the latter.
func shareSecret(files []string) ([]string, error) {
	var present []string
	missing := []string{}
	for _, file := range files {
		if _, err := os.Lstat(file); errors.Is(err, fs.ErrNotExist) {
			missing = append(missing, file)
		} else {
			present = append(present, file)
		}
	}
	if len(missing) == 0 {
		return missing, nil
	}
	text, err := commonSecret(present)
	if err != nil {
		return nil, err
	}
	for _, file := range missing {
		if err := durable.Replace(file, []byte(text)); err != nil {
			return nil, dfs.Errorf(dfs.Invalid, "%s cannot be written: %w", file, err)
		}
	}
	return missing, nil
}

// commonSecret returns the content of the first file, and fails unless all files have the same secrets. If files is
// empty, it returns a new secret.
func commonSecret(files []string) (string, error) {
	if len(files) == 0 {
		return credential.NewSecret().Text() + "\n", nil
	}
	first, err := credential.ReadSecrets(files[0])
	if err != nil {
		return "", err
	}
	for _, file := range files[1:] {
		other, err := credential.ReadSecrets(file)
		if err != nil {
			return "", err
		}
		if !slices.Equal(first.Fingerprints(), other.Fingerprints()) {
			return "", dfs.Errorf(dfs.Conflict, "%s and %s have different secrets; nothing was changed; move the outdated one away", files[0], file)
		}
	}
	return credential.ReadPrivate(files[0])
}
