package files

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func trashCommand(r *subcommand.Run) *cobra.Command {
	return subcommand.Family("trash", "List, restore and purge deleted files", trashLsCommand(r), trashRestoreCommand(r), trashEmptyCommand(r))
}

func allFlag(command *cobra.Command) *bool {
	return command.Flags().Bool("all", false, "include what other keys deleted; needs the admin grant")
}

// Whose deletions a listing of the trash includes.
const (
	ofOwnKey  = false
	ofAllKeys = true // for an admin, those of all keys; for any other key, its own and those of admins
)

// trashAt lists the trash at and below a path. It also returns the path as the trash records it,
// with the links in its parent directories resolved.
func trashAt(ctx context.Context, c *client.Client, named dfs.Path, all bool) (items []client.Trashed, real dfs.Path, err error) {
	real = named
	if dir, err := c.RealPath(ctx, named.Parent().String()); err == nil { // otherwise the listing reports the error
		if real, err = dfs.ParsePath(path.Join(dir, named.Name())); err != nil {
			return nil, real, err
		}
	}
	// Without --all, an admin sees only its own deletions, but any other key also sees what admins have deleted in
	// its directories. Such items are RestoreOnly, and only a key that is no admin gets them. So a full list with
	// such an item is already the right one.
	items, err = collect(c.Trash(ctx, real.String(), ofAllKeys))
	hasRestoreOnly := slices.ContainsFunc(items, func(item client.Trashed) bool { return item.RestoreOnly })
	if err != nil || all || hasRestoreOnly {
		return items, real, err
	}
	items, err = collect(c.Trash(ctx, real.String(), ofOwnKey))
	return items, real, err
}

// trashed is an item that an argument selects.
type trashed struct {
	client.Trashed
	top string // the path that the argument matched: that of the item, or of a directory above it
}

// selectTrash returns the items at and below the paths that an argument stands for, oldest first.
// The argument may be a pattern. A component with a wildcard is still taken as a plain name if something in the trash
// or in the namespace has exactly that name.
func selectTrash(ctx context.Context, r *subcommand.Run, c *client.Client, arg string, all bool) (selected []trashed, err error) {
	named, err := arguments.RemotePath(arg)
	if err != nil {
		return nil, err
	}
	rule, components := ruleOf(r), named.Names()
	literal, err := literalDepth(ctx, c, named, rule)
	if err != nil {
		return nil, err
	}
	start := named // the part of the path before its first wildcard
	for range len(components) - literal {
		start = start.Parent()
	}
	if start != named { // the pattern goes through start, so follow it too if it is a symbolic link
		if start, err = realPath(ctx, c, start); err != nil {
			return nil, err
		}
	}
	items, start, err := trashAt(ctx, c, start, all)
	if err != nil {
		return nil, err
	}
	// Filter the items by the remaining components, one at a time.
	depth := len(start.Names()) // how many leading components of the items' paths have matched
	expanded := false           // an earlier component was taken as a pattern
	for _, component := range components[literal:] {
		nameOf := func(item client.Trashed) string { // the next component of the item's path, or "" if it has none
			if names := strings.Split(item.Path, "/")[1:]; depth < len(names) {
				return names[depth]
			}
			return ""
		}
		matches := func(name string) bool { return name == component }
		hasExactName := func(item client.Trashed) bool { return nameOf(item) == component }
		// An exact name wins over a wildcard, but only up to the first component that is taken as a pattern.
		isExactName := !expanded && slices.ContainsFunc(items, hasExactName)
		if rule(component) && !isExactName {
			if matches, err = compileComponent(component); err != nil {
				return nil, err
			}
			expanded = true
		}
		items = slices.DeleteFunc(items, func(item client.Trashed) bool { return nameOf(item) == "" || !matches(nameOf(item)) })
		depth++
	}
	for _, item := range items {
		names := strings.Split(item.Path, "/")[1:]
		top := "/" + path.Join(names[:depth]...)
		topIsDirectory := top != item.Path || item.Type == client.TypeDirectory
		if topIsDirectory || !strings.HasSuffix(arg, "/") { // a trailing slash matches only directories
			selected = append(selected, trashed{item, top})
		}
	}
	return selected, nil
}

func collect[T any](items iter.Seq2[T, error]) ([]T, error) {
	all := []T{}
	for item, err := range items {
		if err != nil {
			return nil, err
		}
		all = append(all, item)
	}
	return all, nil
}

func trashLsCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "ls [PATH]",
		Short: "List what you can restore at and below a path",
		Example: `  dfs trash ls
  dfs trash ls '/photos/*.tmp'`,
		Args: cobra.MaximumNArgs(1),
	}
	all := allFlag(command)
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		items, err := selectTrash(ctx, r, c, orRoot(args)[0], *all)
		if err != nil {
			return err
		}
		if r.JSON {
			return r.PrintJSON(map[string]any{"items": append([]trashed{}, items...)}) // never null
		}
		t := display.NewTable(r.Stdout)
		for i, item := range items {
			if i == 0 {
				t.Row("ID", "DELETED", "KEPT UNTIL", "SIZE", "FILES", "PATH")
			}
			t.Row(item.ID, display.Time(item.Deleted), cmp.Or(display.Time(item.Expires), "emptied (has snapshots)"), health.Size(item.Bytes), item.Files, display.Quoted(item.Path))
		}
		return t.Flush()
	})
	return command
}

func trashEmptyCommand(r *subcommand.Run) *cobra.Command {
	var dry bool
	command := &cobra.Command{
		Use:     "empty [PATH]",
		Aliases: []string{"expunge"},
		Short:   "Permanently delete what you deleted at and below a path",
		Long:    "Permanently delete what you deleted at and below a path. The snapshots of deleted\ndirectories go too: it names them first, and so does --dry-run.",
		Example: `  dfs trash empty
  dfs trash empty --dry-run /logs`,
		Args: cobra.MaximumNArgs(1),
	}
	all := allFlag(command)
	dryRunFlag(command, &dry)
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		// List the items of all keys even without --all, to tell the user how many stay.
		items, err := selectTrash(ctx, r, c, orRoot(args)[0], ofAllKeys)
		if err != nil {
			return err
		}
		if !*all {
			total := len(items)
			if items, err = selectTrash(ctx, r, c, orRoot(args)[0], ofOwnKey); err != nil {
				return err
			}
			if len(items) < total {
				r.Notice(fmt.Sprintf("what other keys deleted stays in the trash (%d items); --all includes it", total-len(items)))
			}
		}
		listed := len(items)
		items = slices.DeleteFunc(items, func(item trashed) bool { return item.RestoreOnly })
		if len(items) < listed {
			r.Notice(fmt.Sprintf("what admins deleted stays in the trash (%s)", countItems(listed-len(items))))
		}
		var ids []string
		for _, item := range items {
			if item.Snapshots > 0 {
				r.Notice(snapshotLoss(item.Trashed))
			}
			ids = append(ids, item.ID)
			if dry {
				if err := showStep(r, step{Action: "delete", Path: item.Path}); err != nil {
					return err
				}
			}
		}
		if !dry {
			err = c.EmptyTrash(ctx, ids...)
		}
		if err != nil || !r.JSON {
			return err
		}
		return r.PrintLine(map[string]int{"deleted": len(ids)})
	})
	return command
}

// snapshotLoss says which snapshots are destroyed along with an item.
func snapshotLoss(item client.Trashed) string {
	text := fmt.Sprintf("deleting %s from the trash destroys its snapshots (%d)", display.Quoted(item.Path), item.Snapshots)
	if item.SnapshotNames == "" { // the names are left out for a large tree
		return text
	}
	// SnapshotNames lists the paths of only the first few snapshots, and each path has ".snapshot/" in it once.
	if named := int64(strings.Count(item.SnapshotNames, dfs.SnapshotDir+"/")); named < item.Snapshots {
		text += ", among them"
	}
	return text + ": " + dfs.Printable(item.SnapshotNames)
}
