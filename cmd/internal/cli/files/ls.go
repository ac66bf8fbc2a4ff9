package files

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/posix"
)

// longPage is how many rows of `ls -l` are buffered to align their columns. Rows that are printed already cannot
// be aligned with later ones.
const longPage = 1000

func lsCommand(r *subcommand.Run) *cobra.Command {
	var long, owners, recursive bool
	command := &cobra.Command{
		Use:   "ls [PATH...]",
		Short: "List directories",
		Long: `List directories; by default, the root. Names of directories end in "/".

-l prints type, replication, size, modification time and name. --owners adds
mode, owner and group; an owner that is no number is a key.`,
		Example: `  dfs ls
  dfs ls -l /backup
  dfs ls --json /backup`,
	}
	command.Flags().BoolVarP(&long, "long", "l", false, "use the long format")
	command.Flags().BoolVar(&owners, "owners", false, "use the long format, with mode, owner and group")
	command.Flags().BoolVarP(&recursive, "recursive", "R", false, "list subdirectories recursively")
	command.Flags().BoolVarP(&recursive, "recurse", "r", false, "the same as -R")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		gap := "" // an empty line before each heading but the first
		return eachPath(ctx, r, c, orRoot(args), func(path dfs.Path) error {
			heading := ""
			// Directories get a heading if there are several arguments, or a pattern.
			if named, _ := arguments.RemotePath(orRoot(args)[0]); (len(args) > 1 || path != named) && !r.JSON {
				heading, gap = gap+display.Quoted(path.String())+":\n", "\n"
			}
			return list(ctx, r, c, path, heading, long, owners, recursive)
		})
	})
	return command
}

func list(ctx context.Context, r *subcommand.Run, c *client.Client, path dfs.Path, heading string, long, owners, recursive bool) (err error) {
	entry, err := statOrLink(ctx, c, path)
	if err != nil {
		return err
	}
	entries := c.List(ctx, path.String())
	if recursive {
		var closed closedDirectories
		entries = closed.noting(c.Walk(ctx, path.String(), client.WalkOptions{GrantedOnly: true}))
		defer func() { err = cmp.Or(err, closed.report(ctx, r)) }()
	}
	if entry.Type != client.TypeDirectory { // list just that entry
		entry.Name = path.String()
		entries = func(yield func(client.Entry, error) bool) { yield(entry, nil) }
	} else if _, err := io.WriteString(r.Stdout, heading); err != nil {
		return err
	}
	switch {
	case r.JSON:
		return listJSON(r, entries)
	case long || owners:
		return listLong(r, entries, owners)
	}
	paint := painter(r)
	for entry, err := range entries {
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintln(r.Stdout, paint(entry.Type, shownName(entry))); err != nil {
			return err
		}
	}
	return nil
}

// listJSON prints a listing as it comes: a directory may have more entries
// than memory has room for.
func listJSON(r *subcommand.Run, entries iter.Seq2[client.Entry, error]) error {
	w := bufio.NewWriter(r.Stdout)
	begin := "{\n  \"entries\": ["
	between := begin + "\n    "
	for entry, err := range entries {
		if err != nil {
			return flushBefore(w, err)
		}
		text, err := display.JSON(entry, "    ")
		if err == nil {
			_, err = w.WriteString(between + strings.TrimSuffix(string(text), "\n"))
		}
		if err != nil {
			return err
		}
		between = ",\n    "
	}
	end := "\n  ]"
	if between != ",\n    " { // there was no entry
		end = begin + "]"
	}
	_, err := w.WriteString(end + ",\n  \"cursor\": \"\"\n}\n")
	return flushBefore(w, err)
}

func listLong(r *subcommand.Run, entries func(func(client.Entry, error) bool), owners bool) error {
	rows := 0
	t := display.NewTable(r.Stdout)
	for entry, err := range entries {
		if err != nil {
			return flushBefore(t, err)
		}
		replication, size := "-", "-"
		if entry.Type == client.TypeFile {
			replication, size = fmt.Sprint(entry.Replication), health.Size(entry.Size)
		}
		cells := []any{entry.Type}
		if owners {
			mode := posix.ShownMode(entry.Mode(), entry.Attributes)
			group, _ := entry.Attributes.Get(dfs.AttrGID)
			cells = append(cells, dfs.FormatMode(mode), display.Quoted(cmp.Or(ownerOf(&entry), "-")), display.Quoted(cmp.Or(group, "-")))
		}
		t.Row(append(cells, replication, size, display.Time(entry.MTime), shownName(entry)+arrow(entry))...)
		if rows++; rows%longPage == 0 {
			if err := t.Flush(); err != nil {
				return err
			}
		}
	}
	return t.Flush()
}

// ownerOf returns the key that owns an entry, or else its user ID, or "".
func ownerOf(e *client.Entry) string {
	key, _ := e.Attributes.Get(dfs.AttrOwnerKey)
	uid, _ := e.Attributes.Get(dfs.AttrUID)
	return cmp.Or(key, uid)
}

// closedDirectories collects an error for each directory that a walk was not allowed to enter.
type closedDirectories []error

func (c *closedDirectories) noting(entries iter.Seq2[client.Entry, error]) iter.Seq2[client.Entry, error] {
	return func(yield func(client.Entry, error) bool) {
		entries(func(e client.Entry, err error) bool {
			c.note(&e)
			return yield(e, err)
		})
	}
}

func (c *closedDirectories) note(e *client.Entry) {
	if e.Closed && e.IsDir() {
		*c = append(*c, e.Refusal())
	}
}

// report prints each error, and fails if there is any.
func (c *closedDirectories) report(ctx context.Context, r *subcommand.Run) error {
	return subcommand.Each(ctx, r, *c, func(rejection error) error { return rejection })
}

// flushBefore flushes w, so that the output so far precedes the error. It returns err, or else the error of the
// flush.
func flushBefore(w interface{ Flush() error }, err error) error {
	if flushErr := w.Flush(); err == nil {
		return flushErr
	}
	return err
}

func shownName(entry client.Entry) string {
	if entry.Type == client.TypeDirectory {
		return display.Quoted(strings.TrimSuffix(entry.Name, "/")) + "/"
	}
	return display.Quoted(entry.Name)
}

// arrow says where a link leads.
func arrow(entry client.Entry) string {
	if entry.Type != client.TypeSymlink {
		return ""
	}
	return " -> " + display.Quoted(entry.Target())
}

// painter returns a function that colours the names of directories and links, if the output has colours.
func painter(r *subcommand.Run) func(kind, text string) string {
	colours := map[string]string{client.TypeDirectory: "1;34", client.TypeSymlink: "36"}
	plain := !r.Colours()
	return func(kind, text string) string {
		if plain || colours[kind] == "" {
			return text
		}
		return "\x1b[" + colours[kind] + "m" + text + "\x1b[0m"
	}
}
