package operator

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/auth/agekey"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/encryption"
	"github.com/dfs-go/dfs-go/namenode/backup"
)

// backupRow is a backup that was taken, as JSON.
type backupRow struct {
	Path       string        `json:"path"`
	ClusterID  dfs.ClusterID `json:"cluster_id"`
	Generation uint64        `json:"generation"` // raised by each restore or recovery of the cluster
	Index      uint64        `json:"index"`      // of the last Raft log entry that it includes
	Files      int           `json:"files"`
	Chunks     int           `json:"chunks"`
	Bytes      int64         `json:"bytes"` // of the backup, before encryption
}

func adminBackup(run *subcommand.Run) *cobra.Command {
	var from, keyFile string
	var compress, unencrypted bool
	command := &cobra.Command{
		Use:   "backup FILE",
		Short: "Write a backup of the namespace",
		Long: `Write a backup of the namespace: which chunks each file consists of, and where
they are stored. With it and the DataNodes, you can restore a cluster that has lost
its NameNodes: see 'dfs namenode restore -help'. FILE "-" is standard output.

The backup holds every change acknowledged before it. It is verified as it arrives,
and replaces FILE only when it is complete. With --compress it has about a fifth of
the size, like the scheduled backups.

A FILE that ends in .age, or - with --master-key, is encrypted with the master key. A cluster
that requires encryption at rest gives a plain backup only to an encrypted directory.`,
		Example: `  dfs admin backup /mnt/safe/dfs.dfsbackup
  dfs admin backup --from http://host2:8000 - | ssh safe 'cat > dfs.dfsbackup'`,
		Args: cobra.ExactArgs(1),
	}
	command.Flags().StringVar(&from, "from", "", "base `URL` of the NameNode to take it from, leader or not; it may lag a little")
	command.Flags().BoolVar(&compress, "compress", false, "compress it with zstd; a restore reads it as it is")
	command.Flags().StringVar(&keyFile, "master-key", "", "`FILE` with the key that encrypts it (default for a name that ends in .age: $"+arguments.MasterKeyVariable+")")
	command.Flags().BoolVar(&unencrypted, "unencrypted", false, "write it in plain although the cluster requires encryption at rest")
	command.MarkFlagsMutuallyExclusive("master-key", "unencrypted")
	command.RunE = operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
		if command.Flags().Changed("from") {
			var err error
			if from, err = dfs.ParseBaseURL(from); err != nil {
				return arguments.Errorf("--from: %s", err)
			}
		}
		request := c.Backup
		if compress {
			request = c.BackupCompressed
		}
		var key *agekey.Key
		if !unencrypted {
			var err error
			if key, err = backupKey(keyFile, args[0]); err != nil {
				return err
			}
		}
		fetch := func(read func(io.Reader) error) error {
			if key == nil && !unencrypted {
				if err := refusePlain(ctx, c, args[0]); err != nil {
					return err
				}
			}
			return request(ctx, from, read)
		}
		return takeBackup(ctx, run, fetch, args[0], key)
	})
	return command
}

// backupKey loads the key that encrypts the backup at path, or returns nil for a plain backup. file is the value of
// --master-key. A restore recognizes an encrypted backup by the suffix of its name, so a key requires that suffix
// (unless path is "-"), and the suffix requires a key.
func backupKey(file, path string) (*agekey.Key, error) {
	hasSuffix := strings.HasSuffix(path, backup.EncryptedSuffix)
	if hasSuffix {
		file = cmp.Or(file, arguments.EnvOr(arguments.MasterKeyVariable, ""))
	}
	switch {
	case file == "" && hasSuffix:
		return nil, arguments.Errorf("a backup whose name ends in %s is encrypted; give --master-key FILE", backup.EncryptedSuffix)
	case file == "": // a plain backup
		return nil, nil
	case !hasSuffix && path != "-":
		return nil, arguments.Errorf("the name of an encrypted backup ends in %s", backup.EncryptedSuffix)
	}
	keyring := encryption.NewKeyring(file)
	err := keyring.Load()
	return keyring.Master(), err
}

// refusePlain returns an error if the cluster requires encryption at rest and path is not in an encrypted
// directory. A plain backup there would expose the names of all files.
func refusePlain(ctx context.Context, c *admin.Client, path string) error {
	group, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	if !group.EncryptionRequired {
		return nil
	}
	if path != "-" && encryption.Protects(filepath.Dir(path)) {
		return nil
	}
	return dfs.Errorf(dfs.Invalid, "this cluster requires encryption at rest, and the backup would have all its names in plain; give --master-key and a name that ends in %s, or --unencrypted", backup.EncryptedSuffix)
}

// takeBackup writes the backup that fetch delivers to path, verifies it on the way, and prints a summary. It
// encrypts the backup unless key is nil.
func takeBackup(ctx context.Context, run *subcommand.Run, fetch func(read func(io.Reader) error) error, path string, key *agekey.Key) error {
	row := backupRow{Path: path}
	take := func(w io.Writer) error {
		return fetch(func(r io.Reader) error {
			counted := &countingWriter{w: w}
			header, err := backup.Verify(io.TeeReader(r, counted))
			if counted.err != nil {
				err = counted.err // the write has failed; the backup itself is not at fault
			}
			row.ClusterID, row.Generation, row.Index = header.ClusterID, header.Generation, header.Index
			row.Files, row.Chunks, row.Bytes = header.Files, header.Chunks, counted.count
			return err
		})
	}
	if key != nil {
		take = backup.Encrypting(take, key)
	}
	if isStdout(path) {
		if err := take(run.Stdout); err != nil {
			return err
		}
		run.Notice(fmt.Sprintf("index %d, %d files, %d chunks, %d bytes", row.Index, row.Files, row.Chunks, row.Bytes))
		return nil
	}
	if err := checkOutputFile(path); err != nil {
		return err
	}
	if err := client.WriteLocal(ctx, path, 0o600, take); err != nil { // private: it names all files
		return err
	}
	if run.JSON {
		return run.PrintJSON(row)
	}
	return run.Say("%s: index %d, %d files, %d chunks, %d bytes", path, row.Index, row.Files, row.Chunks, row.Bytes)
}

// isStdout tells whether a FILE argument means standard output: it is "-", or a name like /dev/stdout.
func isStdout(path string) bool {
	descriptor, isDescriptor := client.Descriptor(path)
	return path == "-" || (isDescriptor && descriptor == syscall.Stdout)
}

// countingWriter counts what was written, and keeps the first error.
type countingWriter struct {
	w     io.Writer
	count int64
	err   error
}

func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.count += int64(n)
	if c.err == nil && err != nil {
		c.err = dfs.Errorf(dfs.CodeOf(err), "the backup cannot be written: %w", err)
	}
	return n, err
}

// checkOutputFile refuses a path that exists and is not a regular file.
func checkOutputFile(path string) error {
	info, err := os.Stat(path)
	switch {
	case err == nil && info.IsDir():
		return arguments.Errorf("%s is a directory: name a file in it", path)
	case err == nil && !info.Mode().IsRegular(): // a pipe or device would get unverified bytes
		return arguments.Errorf("%s is not a regular file: name one, or - for standard output", path)
	}
	return nil
}
