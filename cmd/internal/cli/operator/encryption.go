package operator

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/encryption"
)

// This file has the commands for encryption at rest. 'dfs encryption' works on directories of this machine, and 'dfs
// admin encryption' on the cluster. Each directory has an fscrypt key, which is stored encrypted with the master key.

func encryptionCommand(run *subcommand.Run) *cobra.Command {
	initCommand := onDirectories(run, &cobra.Command{
		Use:   "init DIR...",
		Short: "Encrypt empty directories",
		Long: `Encrypt empty directories with fscrypt, and leave them unlocked. A missing one is
created. It needs ext4 with the feature encrypt. If it is interrupted, run it again.
A copy of each directory's key, encrypted to the master key, goes into dfs-keys beside it.
A server with --master-key does the same for its new directories.`,
		Example: "  dfs encryption init /mnt/disk1/dfs --master-key /etc/dfs/master.key",
	}, (*encryption.Keyring).Encrypt, "%s is encrypted")
	unlockCommand := onDirectories(run, &cobra.Command{
		Use:   "unlock DIR...",
		Short: "Unlock encrypted directories until their disks are unmounted",
		Long: `Unlock encrypted directories, for all users, until their disks are unmounted.
A server with --master-key does this itself. Name the directory of a server first: it
has copies of the keys of its data directories.`,
		Example: "  dfs encryption unlock /var/lib/dfs /mnt/disk1/dfs --master-key /etc/dfs/master.key",
	}, unlockDirectory, "%s is unlocked")
	return subcommand.Family("encryption", "Encrypt and unlock the directories of this machine",
		encryptionKeygen(run), initCommand, unlockCommand)
}

func encryptionKeygen(run *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "keygen FILE",
		Short:   "Create a key for --master-key",
		Long:    "Write a new age key to FILE, which must not exist. A key from age-keygen works as well.\nIf the keys of all servers are lost, all files are lost.",
		Example: "  dfs encryption keygen /etc/dfs/master.key",
		Args:    cobra.ExactArgs(1),
	}
	ifNotExists := command.Flags().Bool("if-not-exists", false, "succeed if FILE has a key already, and keep that one")
	command.RunE = func(_ *cobra.Command, args []string) error {
		fingerprint, err := encryption.CreateMasterKey(args[0])
		exists := *ifNotExists && errors.Is(err, fs.ErrExist)
		if exists {
			keyring := encryption.NewKeyring(args[0])
			if err := keyring.Load(); err != nil {
				return err
			}
			fingerprint = keyring.Master().Fingerprints[0]
		} else if err != nil {
			return dfs.Errorf(dfs.Invalid, "%s cannot be created: %s", args[0], display.SystemReason(err))
		}
		run.Notice("keep a copy of " + args[0] + " away from this machine: if the keys of all servers are lost, all files are lost")
		return run.Show(subcommand.WithChanged(map[string]string{"file": args[0], "key": fingerprint}, !exists), "%s has the master key %s", args[0], fingerprint)
	}
	return command
}

// onDirectories adds --master-key and RunE to a command whose arguments are directories. For each directory, the
// command calls action and prints done, a format whose %s is the directory.
func onDirectories(run *subcommand.Run, command *cobra.Command, action func(*encryption.Keyring, string) error, done string) *cobra.Command {
	var masterKey string
	command.Flags().StringVar(&masterKey, "master-key", "", "`FILE` with the master key (default: $"+arguments.MasterKeyVariable+")")
	command.Args = cobra.MinimumNArgs(1)
	command.RunE = func(_ *cobra.Command, dirs []string) error {
		file := cmp.Or(masterKey, arguments.EnvOr(arguments.MasterKeyVariable, ""))
		if file == "" {
			return arguments.Errorf("--master-key FILE is required; 'dfs encryption keygen FILE' creates a key")
		}
		if slices.Contains(dirs, "") {
			return arguments.Empty("DIR")
		}
		keyring := encryption.NewKeyring(file)
		if command.Name() == "unlock" { // the first directory may be a server's, with copies of the others' keys
			keyring = encryption.NewServerKeyring(file, dirs[0])
		}
		if err := keyring.Load(); err != nil {
			return err
		}
		var failed error
		for _, dir := range dirs { // go on after a failure, so that one failed disk does not keep the others locked
			current := func() (any, error) { return encryption.StateOf(dir) }
			changed, err := run.Changes(current, func() error { return action(keyring, dir) })
			if err == nil && keyring.Report(dir).KeyLost() {
				err = dfs.Errorf(dfs.Invalid, "%s has lost its key, and cannot be unlocked again once its disk is unmounted; copy it now, as docs/encryption.md describes", dir)
			}
			if err != nil {
				run.Complain(err)
				failed = subcommand.ErrReported
				continue
			}
			report := keyring.Report(dir)
			if report.CopyProblem != "" {
				run.Notice("the key of " + dir + " has no second copy: " + report.CopyProblem)
			}
			if err := run.Show(subcommand.WithChanged(map[string]any{"dir": dir, "encryption": report}, changed), done, dir); err != nil {
				return err
			}
		}
		return failed
	}
	return command
}

// unlockDirectory unlocks dir, and then makes sure that it can be read and is really encrypted.
func unlockDirectory(keyring *encryption.Keyring, dir string) error {
	if err := keyring.Unlock(dir); err != nil {
		return err
	}
	if _, err := os.ReadDir(dir); err != nil {
		return dfs.Errorf(dfs.Invalid, "%s cannot be unlocked: %s", dir, display.SystemReason(err))
	}
	if !keyring.Report(dir).Encrypted() {
		return dfs.Errorf(dfs.Invalid, "%s is not encrypted; its disk may not be mounted", dir)
	}
	return nil
}

func adminEncryption(run *subcommand.Run) *cobra.Command {
	return subcommand.Family("encryption", "Show what is encrypted at rest, or require it", &cobra.Command{
		Use:     "status",
		Short:   "Show how each directory is encrypted",
		Long:    "Show for each directory whether it is encrypted by fscrypt, by dm-crypt or not at all,\nand the fingerprint of its master key.",
		Example: "  dfs admin encryption status",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			status, err := c.Status(ctx)
			if err != nil {
				return err
			}
			if status.Leader == "" {
				return dfs.Errorf(dfs.Unavailable, "the cluster has no leader, and only a leader knows the directories; see 'dfs status'")
			}
			return printEncryption(run, &status)
		}),
	}, &cobra.Command{
		Use:   "require",
		Short: "Refuse directories that are not encrypted, permanently",
		Long: `Refuse nodes and disks whose directories are not encrypted, and have S3 accept and
report server-side encryption. All nodes must be up, with encrypted directories.
This cannot be undone.`,
		Example: "  dfs admin encryption require",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			required := func() (any, error) {
				status, err := c.Status(ctx)
				return status.EncryptionRequired, err
			}
			changed, err := run.Changes(required, func() error { return c.RequireEncryption(ctx) })
			if err != nil {
				return err
			}
			return run.Show(subcommand.WithChanged(map[string]bool{"required": true}, changed), "encryption at rest is required")
		}, subcommand.Unannounced),
	})
}

func printEncryption(run *subcommand.Run, status *health.Status) error {
	if run.JSON {
		return run.PrintJSON(struct {
			Required    bool               `json:"required"`
			Directories []health.Directory `json:"directories"`
		}{status.EncryptionRequired, status.Directories()})
	}
	t := display.NewTable(run.Stdout)
	t.Row("NODE", "ROLE", "DIRECTORY", "ENCRYPTION", "MASTER KEY")
	for _, d := range status.Directories() {
		key := cmp.Or(d.Encryption.Key, "-")
		if d.Encryption.KeyLost() {
			key = "LOST"
		}
		t.Row(d.Node, d.Role, cmp.Or(dfs.Printable(d.Dir), "-"), cmp.Or(d.Encryption.Method, "not reported"), key)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	var lines []string
	for _, finding := range status.Findings {
		switch finding.Cause {
		case health.KeyLost, health.MasterKeyMissing, health.KeyNotCopied, health.KeyExposed:
			lines = append(lines, finding.Reason)
		}
	}
	if status.EncryptionRequired {
		return run.PrintLines(append(lines, "Encryption at rest is required."))
	}
	return run.PrintLines(append(lines, "Encryption at rest is not required; 'dfs admin encryption require' makes it so."))
}
