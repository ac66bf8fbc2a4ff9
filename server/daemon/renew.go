package daemon

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/fsm/snapshot"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/backup"
	"github.com/dfs-go/dfs-go/namenode/backup/bucket"
	"github.com/dfs-go/dfs-go/namenode/renewal"
)

// This file has the two commands that rebuild the meta-dir of a NameNode, together called renewal. 'dfs namenode
// restore' rebuilds it from a backup, and 'dfs namenode recover' from its own state after the majority is lost.
// Package renewal does the work; here are the flags, the choice of a backup, and the advice that is printed.

const restoreSynopsis = `
Create the meta-dir of a NameNode from a backup, after losing all NameNodes of a
cluster. The NameNode started in it is the only member; others join as new ones.

  dfs namenode restore -dir /var/lib/dfs FILE      on a server, as its user
  dfs namenode restore -id ID -meta-dir DIR FILE   for a separate NameNode

FILE is a backup, written by 'dfs admin backup' or to a backup-dir; or a
backup-dir, for the newest good one there; or the files.json of a snapshot, with
nodes.json beside it; or the directory of both.
s3://BUCKET/PREFIX/NAME is a backup in a bucket, and s3://BUCKET/PREFIX the newest
good one there; endpoint and key come from the usual AWS_ variables or files.
A backup whose name ends in .age needs -master-key.
The meta-dir must be empty or missing. Everything in FILE is verified before anything
is written. No NameNode of the cluster may be running.`

const recoverSynopsis = `
Make a NameNode the only member of its Raft group, when the majority is permanently
lost and its own meta-dir is intact. Choose the one with the newest state: -others
compares them. Stop it first.

  dfs namenode recover -dir /var/lib/dfs      on a server, as its user
  dfs namenode recover -id ID -meta-dir DIR   for a separate NameNode

Changes that the lost NameNodes acknowledged after this one's last log entry are
lost. All of its own entries take effect, including those that may not have been
committed. The old log is kept beside the new one. If recovery is interrupted, run
it again.`

// parseRenewal parses the flags of restore or recover, and returns the positional arguments, of which there must be
// wantArgs. They may stand before, between or behind the flags. For -help it prints the help, and returns flag.ErrHelp.
func (c *Console) parseRenewal(
	f *flag.FlagSet, synopsis string, args []string, wantArgs int,
) (rest []string, err error) {
	f.SetOutput(io.Discard) // errors are returned, not printed
	err = f.Parse(args)
	for err == nil && f.NArg() > 0 { // Parse stops at each positional argument
		rest = append(rest, f.Arg(0))
		err = f.Parse(f.Args()[1:])
	}
	switch {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprintf(*c.Stdout, "%s\n\nFlags:\n", strings.TrimSpace(synopsis))
		f.SetOutput(*c.Stdout)
		f.PrintDefaults()
		return nil, err
	case err != nil:
		return nil, arguments.Errorf("%s; -help lists the flags", arguments.PlainError(err))
	case len(rest) != wantArgs:
		return nil, arguments.Errorf("expected %d arguments besides the flags, not %d; see -help", wantArgs, len(rest))
	case slices.Contains(rest, ""):
		return nil, arguments.Errorf("FILE is empty: name a backup")
	}
	f.Visit(func(given *flag.Flag) {
		_, keepsValue := given.Value.(flag.Getter) // false for a flag of f.Func, whose String is always empty
		if keepsValue && strings.TrimSpace(given.Value.String()) == "" {
			err = arguments.Empty("-" + given.Name)
		}
	})
	return rest, err
}

func (c *Console) restoreNameNode(ctx context.Context, args []string) error {
	var config renewal.RestoreConfig
	var bucketOptions bucket.Options
	var target renewalTarget
	defer target.close()
	f := flag.NewFlagSet("namenode restore", flag.ContinueOnError)
	f.StringVar(&target.dir, "dir", "", "`directory` of a server, in place of -id and -meta-dir")
	f.StringVar(&target.id, "id", "", "`ID` of the NameNode; preferably one that is in the backup")
	f.StringVar(&target.metaDir, "meta-dir", "", "`directory` to create")
	f.StringVar(&config.RaftAddr, "raft-addr", "", "`host:port` at which other NameNodes will reach it (default: from the backup)")
	f.StringVar(&config.URL, "advertise", "", "base `URL` at which others will reach it (default: from the backup)")
	f.StringVar(&target.masterKey, "master-key", "", "`file` with the key that decrypts the backup, and unlocks or encrypts the directory; the default is $"+arguments.MasterKeyVariable)
	f.BoolVar(&bucketOptions.AllowLinkLocal, "allow-link-local", false, "for a bucket: ask the instance metadata service for the role of the machine")
	rest, err := c.parseRenewal(f, restoreSynopsis, args, 1)
	if err != nil {
		return unlessHelp(err)
	}
	if err := target.open(); err != nil {
		return err
	}
	if err := checkAddresses(config.RaftAddr, config.URL); err != nil {
		return err
	}
	config.ID, config.MetaDir, config.File = dfs.NodeID(target.id), target.metaDir, rest[0]
	if target.record != nil {
		config.Cluster = target.record.ClusterID
	}
	config.Prepare = target.prepare
	bucketOptions.Keyring = target.keyring
	if err := c.chooseBackup(ctx, &config, bucketOptions); err != nil {
		return err
	}
	renewed, err := renewal.Restore(ctx, config)
	if err != nil {
		return err
	}
	made := "time unknown"
	if !renewed.Created.IsZero() {
		made = renewed.Created.Format(time.RFC3339)
	}
	fmt.Fprintf(*c.Stdout, "%s holds cluster %s as of log index %d (%s): %d files, %d chunks, %d DataNodes. Its generation is %d.\nChanges acknowledged after that are lost.\n",
		config.MetaDir, renewed.ClusterID, renewed.Index, made, renewed.Files, renewed.Chunks, renewed.DataNodes, renewed.Generation)
	return c.printNext(&target, renewed)
}

// chooseBackup makes config.File name a single backup, if it names a bucket or a directory of backups. For a backup
// that is in a bucket or encrypted, it also sets config.Shelf, which reads and decrypts it; config.File is then the
// name on that shelf. The master key comes from bucketOptions, also for a local file.
func (c *Console) chooseBackup(ctx context.Context, config *renewal.RestoreConfig, bucketOptions bucket.Options) error {
	if bucket.IsURL(config.File) {
		shelf, name, err := c.findInBucket(ctx, bucketOptions, config.File)
		if err != nil {
			return err
		}
		config.Shelf, config.File = backup.WithKey(shelf, bucketOptions.Keyring.Master), name
		fmt.Fprintf(*c.Stdout, "Reading %s\n", dfs.Printable(shelf.URL(name)))
		return nil
	}
	entries, _ := os.ReadDir(config.File) // Restore explains what cannot be read
	hasBackups := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return backup.IsName(e.Name()) })
	hasSnapshot := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == snapshot.Files })
	if hasBackups && !hasSnapshot {
		shelf := backup.WithKey(backup.Directory(config.File), bucketOptions.Keyring.Master)
		name, err := c.latestBackup(ctx, shelf)
		if err != nil {
			return fmt.Errorf("%s: %w", config.File, err)
		}
		config.File = filepath.Join(config.File, name)
		fmt.Fprintf(*c.Stdout, "Reading %s\n", dfs.Printable(config.File))
	}
	if strings.HasSuffix(config.File, backup.EncryptedSuffix) && !isPlainBackup(config.File) {
		dir := backup.Directory(filepath.Dir(config.File))
		config.Shelf = backup.WithKey(dir, bucketOptions.Keyring.Master)
		config.File = filepath.Base(config.File)
	}
	return nil
}

// findInBucket returns the bucket and the name of the backup at url, or of the newest good one if url is a prefix.
func (c *Console) findInBucket(
	ctx context.Context, bucketOptions bucket.Options, url string,
) (*bucket.Bucket, string, error) {
	if backup.IsName(path.Base(url)) {
		return bucketOptions.Find(ctx, url)
	}
	shelf, err := bucketOptions.Open(ctx, url)
	if err != nil {
		return nil, "", err
	}
	name, err := c.latestBackup(ctx, backup.WithKey(shelf, bucketOptions.Keyring.Master))
	return shelf, name, err
}

// latestBackup returns the name of the newest good backup, and warns of each that it has to skip.
func (c *Console) latestBackup(ctx context.Context, shelf backup.Shelf) (string, error) {
	latest, damaged, err := backup.LatestAndDamaged(ctx, shelf)
	for _, name := range damaged {
		fmt.Fprintf(*c.Stderr, "warning: %s is damaged, and is skipped; before you start this NameNode, look for a newer backup on the other voters\n", dfs.Printable(name))
	}
	return latest, err
}

// isPlainBackup tells by its content whether a backup is unencrypted: 'dfs admin backup' writes one under any name.
func isPlainBackup(name string) bool {
	file, err := os.Open(name)
	if err != nil {
		return false // Restore explains it
	}
	defer file.Close()
	_, err = backup.ReadHeader(file)
	return err == nil
}

func (c *Console) recoverNameNode(ctx context.Context, args []string) error {
	var config renewal.RecoverConfig
	var target renewalTarget
	defer target.close()
	f := flag.NewFlagSet("namenode recover", flag.ContinueOnError)
	f.StringVar(&target.dir, "dir", "", "`directory` of a server, in place of -id and -meta-dir")
	f.StringVar(&target.id, "id", "", "`ID` of the NameNode")
	f.StringVar(&target.metaDir, "meta-dir", "", "its `directory`")
	f.Func("others", "comma-separated `list` of the meta-dirs or Raft addresses of other NameNodes; none of them may have a newer log", func(list string) error {
		others := arguments.SplitList(list)
		if len(others) == 0 {
			return errors.New("it lists no NameNode")
		}
		config.Others = append(config.Others, others...)
		return nil
	})
	f.Uint64Var(&config.After, "after", 0, "`generation` to exceed, if an earlier restore or recovery ran under a clock that was ahead; a NameNode that needs it says so")
	if _, err := c.parseRenewal(f, recoverSynopsis, args, 0); err != nil {
		return unlessHelp(err)
	}
	if err := target.open(); err != nil {
		return err
	}
	config.ID, config.MetaDir = dfs.NodeID(target.id), target.metaDir
	renewed, err := renewal.Recover(ctx, config)
	if err != nil {
		return err
	}
	fmt.Fprintf(*c.Stdout, "%s continues alone from log index %d of cluster %s: %d files, %d chunks, %d DataNodes. Its generation is %d.\nChanges acknowledged after that index are lost. The old log is in %s/%s.\n",
		config.ID, renewed.Index, renewed.ClusterID, renewed.Files, renewed.Chunks, renewed.DataNodes, renewed.Generation, config.MetaDir, renewed.Kept)
	return c.printNext(&target, renewed)
}

func unlessHelp(err error) error {
	if errors.Is(err, flag.ErrHelp) {
		return nil
	}
	return err
}

func checkAddresses(raftAddr, url string) error {
	if raftAddr != "" {
		if _, err := dfs.ParseHostPort(raftAddr); err != nil {
			return arguments.Errorf("-raft-addr: %s", err)
		}
	}
	if url != "" {
		if _, err := dfs.ParseBaseURL(url); err != nil {
			return arguments.Errorf("-advertise: %s", err)
		}
	}
	return nil
}

const checkChunksStep = `  3. 'dfs fsck' lists files whose chunks are gone, and counts the retained chunks, which
     may belong to later files. 'dfs admin kept' lists those; they are not deleted automatically.
`

// printNext says what is to be done after a restore or a recovery.
func (c *Console) printNext(target *renewalTarget, renewed renewal.Renewed) error {
	next := target.nextForDaemon
	if target.server != nil {
		next = target.nextForServer
	}
	_, err := io.WriteString(*c.Stdout, next(renewed)+`Restart every mount, and the programs on it.
In a secured cluster, keys, DataNodes and secrets that were revoked after that index are valid again:
check 'dfs admin key ls' and 'dfs admin secure status'.
`)
	return err
}

// nextForDaemon returns the next steps for a separate NameNode.
func (t *renewalTarget) nextForDaemon(renewed renewal.Renewed) string {
	own := renewed.Member
	var b strings.Builder
	fmt.Fprintf(&b, `
Next:
  1. Start %s with its usual command line, with -id %s and -meta-dir %s: it is the only member, whatever -peers says.
  2. Start the DataNodes, if they are not running: they report their chunks.
`, own.ID, own.ID, t.metaDir)
	b.WriteString(checkChunksStep)
	if len(renewed.Removed) > 0 {
		fmt.Fprintf(&b, `  4. %s removed permanently: their meta-dirs hold the abandoned history.
     Keep those or move them away, and start each NameNode with an empty -meta-dir:
`, removedText(renewed.Removed))
		for _, m := range renewed.Removed {
			fmt.Fprintf(&b, "       dfs namenode -id %s -meta-dir EMPTY_DIR -join %s ...\n       dfs admin join %s %s %s\n", m.ID, cmp.Or(own.URL, "URL"), m.ID, cmp.Or(m.RaftAddr, "HOST:PORT"), cmp.Or(m.URL, "URL"))
		}
		b.WriteString("     With 'dfs server', move its directory meta away and start it: it joins again by itself.\n")
	}
	return b.String()
}

// removedText returns the beginning of a sentence about members, like "nn2 is" or "nn2, nn3 are".
func removedText(members []backup.Member) string {
	ids := make([]string, len(members))
	for i, m := range members {
		ids[i] = string(m.ID)
	}
	if len(ids) == 1 {
		return ids[0] + " is"
	}
	return strings.Join(ids, ", ") + " are"
}
