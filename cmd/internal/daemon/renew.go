package daemon

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/daemon/serverdir"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/backup"
	"github.com/dfs-go/dfs-go/namenode/backup/bucket"
	"github.com/dfs-go/dfs-go/namenode/renewal"
)

const restoreSynopsis = `
Create the meta-dir of a NameNode from a backup, after losing all NameNodes of a
cluster. The NameNode started in it is the only member; others join as new ones.

  dfs namenode restore -id ID -meta-dir DIR [-raft-addr HOST:PORT] [-advertise URL] FILE

FILE is a backup, written by 'dfs admin backup' or to a backup-dir; or the
files.json of a snapshot, with nodes.json beside it; or the directory of both.
s3://BUCKET/PREFIX/NAME is a backup in a bucket, and s3://BUCKET/PREFIX the newest
good one there; endpoint and key come from the usual AWS_ variables or files.
DIR must be empty or missing. Everything in FILE is verified before anything is
written. No NameNode of the cluster may be running.

For a server, ID is its name and DIR is /var/lib/dfs/meta; run this as the user dfs.`

const recoverSynopsis = `
Make a NameNode the only member of its Raft group, when the majority is permanently
lost and its own meta-dir is intact. Choose the one with the newest state: -others
compares them. Stop it first.

  dfs namenode recover -id ID -meta-dir DIR [-others DIR_OR_RAFT_ADDR,...]

Changes that the lost NameNodes acknowledged after this one's last log entry are
lost. All of its own entries take effect, including those that may not have been
committed. The old log is kept beside the new one. If recovery is interrupted, run
it again.

For a server, ID is its name and DIR is /var/lib/dfs/meta; run this as the user dfs.`

// parseRenewal reads the flags of restore or recover, and returns its
// arguments, which may stand before, between or behind them.
func (c *Console) parseRenewal(f *flag.FlagSet, synopsis string, args []string, positional int) (rest []string, err error) {
	f.SetOutput(io.Discard) // what is wrong is told below
	for err = f.Parse(args); err == nil && f.NArg() > 0; err = f.Parse(f.Args()[1:]) {
		rest = append(rest, f.Arg(0))
	}
	switch {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprintf(*c.Stdout, "%s\n\nFlags:\n", strings.TrimSpace(synopsis))
		f.SetOutput(*c.Stdout)
		f.PrintDefaults()
		return nil, err
	case err != nil:
		return nil, arguments.Errorf("%s; -help lists the flags", arguments.PlainError(err))
	case len(rest) != positional:
		return nil, arguments.Errorf("expected %d arguments besides the flags, not %d; see -help", positional, len(rest))
	case slices.Contains(rest, ""):
		return nil, arguments.Errorf("FILE is empty: name a backup")
	}
	f.Visit(func(given *flag.Flag) {
		if _, text := given.Value.(flag.Getter); text && strings.TrimSpace(given.Value.String()) == "" {
			err = arguments.Empty("-" + given.Name)
		}
	})
	return rest, err
}

func (c *Console) restoreNameNode(ctx context.Context, args []string) error {
	var config renewal.RestoreConfig
	var reach bucket.Options
	var id string
	f := flag.NewFlagSet("namenode restore", flag.ContinueOnError)
	f.StringVar(&id, "id", "", "`ID` of the NameNode; preferably one that is in the backup")
	f.StringVar(&config.MetaDir, "meta-dir", "", "`directory` to create")
	f.StringVar(&config.RaftAddr, "raft-addr", "", "`host:port` at which other NameNodes will reach it (default: from the backup)")
	f.StringVar(&config.URL, "advertise", "", "base `URL` at which others will reach it (default: from the backup)")
	f.BoolVar(&reach.AllowLinkLocal, "allow-link-local", false, "for a bucket: ask the instance metadata service for the role of the machine")
	rest, err := c.parseRenewal(f, restoreSynopsis, args, 1)
	if err != nil {
		return unlessHelp(err)
	}
	if err := checkRenewal(id, config.MetaDir); err != nil {
		return err
	}
	if err := checkAddresses(config.RaftAddr, config.URL); err != nil {
		return err
	}
	config.ID, config.File = dfs.NodeID(id), rest[0]
	if bucket.IsURL(config.File) {
		shelf, name, err := reach.Find(ctx, config.File)
		if err != nil {
			return err
		}
		config.Shelf, config.File = shelf, name
		fmt.Fprintf(*c.Stdout, "Reading %s\n", dfs.Printable(shelf.URL(name)))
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
	return c.printNext(config.MetaDir, renewed)
}

func (c *Console) recoverNameNode(ctx context.Context, args []string) error {
	var config renewal.RecoverConfig
	var id string
	f := flag.NewFlagSet("namenode recover", flag.ContinueOnError)
	f.StringVar(&id, "id", "", "`ID` of the NameNode")
	f.StringVar(&config.MetaDir, "meta-dir", "", "its `directory`")
	f.Func("others", "comma-separated `list` of the meta-dirs or Raft addresses of other NameNodes; none of them may have a newer log", func(list string) error {
		others := arguments.SplitList(list)
		if len(others) == 0 {
			return errors.New("it lists no NameNode")
		}
		config.Others = append(config.Others, others...)
		return nil
	})
	if _, err := c.parseRenewal(f, recoverSynopsis, args, 0); err != nil {
		return unlessHelp(err)
	}
	if err := checkRenewal(id, config.MetaDir); err != nil {
		return err
	}
	config.ID = dfs.NodeID(id)
	renewed, err := renewal.Recover(ctx, config)
	if err != nil {
		return err
	}
	fmt.Fprintf(*c.Stdout, "%s continues alone from log index %d of cluster %s: %d files, %d chunks, %d DataNodes. Its generation is %d.\nChanges acknowledged after that index are lost. The old log is in %s/%s.\n",
		id, renewed.Index, renewed.ClusterID, renewed.Files, renewed.Chunks, renewed.DataNodes, renewed.Generation, config.MetaDir, renewed.Kept)
	return c.printNext(config.MetaDir, renewed)
}

func unlessHelp(err error) error {
	if errors.Is(err, flag.ErrHelp) {
		return nil
	}
	return err
}

func checkRenewal(id, metaDir string) error {
	if id == "" || metaDir == "" {
		return arguments.Errorf("-id and -meta-dir are required; see -help")
	}
	if _, err := dfs.ParseNodeID(id); err != nil {
		return arguments.Errorf("-id: %s", err)
	}
	return nil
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

// printNext says what is to be done after a restore or a recovery.
func (c *Console) printNext(metaDir string, renewed renewal.Renewed) error {
	start, rejoin := nextForDaemons(metaDir, renewed)
	if renewed.Servers && filepath.Base(metaDir) == serverdir.Meta {
		start, rejoin = nextForServers(metaDir, renewed)
	}
	text := "\nNext:\n" + start + `  3. 'dfs fsck' lists files whose chunks are gone, and counts the retained chunks, which
     may belong to later files. 'dfs admin kept' lists those; they are not deleted automatically.
`
	if len(renewed.Removed) > 0 {
		text += fmt.Sprintf("  4. %s removed permanently: their meta-dirs hold the abandoned history.\n%s", removedText(renewed.Removed), rejoin)
	}
	text += "In a secured cluster, keys, DataNodes and secrets that were revoked after that index are valid again:\ncheck 'dfs admin key ls' and 'dfs admin secure status'.\n"
	_, err := io.WriteString(*c.Stdout, text)
	return err
}

// nextForServers returns the first two steps, and how the other NameNodes come back.
func nextForServers(metaDir string, renewed renewal.Renewed) (start, rejoin string) {
	start = fmt.Sprintf(`  1. Start this server with 'systemctl start dfs'. %s is the only NameNode.
     If %s has lost its other files too, docs/runbooks/recovery.md says what the first start needs.
  2. Start the servers that had no NameNode, if they are not running: they report their chunks.
`, renewed.Member.ID, filepath.Dir(metaDir))
	rejoin = `     On each of those servers, move the directory meta away and start it: it joins again by itself.
     For one that is lost, add a machine, and run 'dfs admin server remove NAME'.
`
	return start, rejoin
}

// nextForDaemons is nextForServers for separate daemons.
func nextForDaemons(metaDir string, renewed renewal.Renewed) (start, rejoin string) {
	own := renewed.Member
	start = fmt.Sprintf(`  1. Start %s with its usual command line, with -id %s and -meta-dir %s: it is the only member, whatever -peers says.
  2. Start the DataNodes, if they are not running: they report their chunks.
`, own.ID, own.ID, metaDir)
	rejoin = "     Keep those or move them away, and start each NameNode with an empty -meta-dir:\n"
	for _, m := range renewed.Removed {
		rejoin += fmt.Sprintf("       dfs namenode -id %s -meta-dir EMPTY_DIR -join %s ...\n       dfs admin join %s %s %s\n", m.ID, orText(own.URL, "URL"), m.ID, orText(m.RaftAddr, "HOST:PORT"), orText(m.URL, "URL"))
	}
	return start, rejoin
}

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

func orText(text, fallback string) string {
	if text == "" {
		return fallback
	}
	return text
}
