package files

import (
	"context"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// FindSpelling lets the tests of find be written with one dash, as find(1) has them.
func FindSpelling(root *cobra.Command, args []string) []string {
	command, _, err := root.Find(args)
	if err != nil || command.Name() != "find" {
		return args
	}
	args = slices.Clone(args)
	for i, arg := range args {
		if name, dashed := strings.CutPrefix(arg, "-"); dashed && command.Flags().Lookup(name) != nil {
			args[i] = "-" + arg
		}
	}
	return args
}

// search is what find looks for.
type search struct {
	name, kind, newer, older string
	larger, smaller          arguments.Size
	after, before            time.Time
}

func findCommand(r *verb.Run) *cobra.Command {
	var s search
	command := &cobra.Command{
		Use:   "find [PATH...]",
		Short: "Print the paths that pass some tests",
		Long: `Print the paths at and below PATH that pass all tests. WHEN is an age like 36h, a date
like 2030-01-31, a time like 2030-01-31T12:00:00Z, or the path of a file.`,
		Example: `  dfs find /logs -name '*.gz' -older 720h
  dfs find / -type f -larger 1GiB`,
	}
	f := command.Flags()
	f.StringVar(&s.name, "name", "*", "the name matches `GLOB`")
	f.StringVar(&s.kind, "type", "", "it is a file, a directory or a link: `f|d|l`")
	f.StringVar(&s.newer, "newer", "", "it was changed after `WHEN`")
	f.StringVar(&s.older, "older", "", "it was changed before `WHEN`")
	f.Var(&s.larger, "larger", "it has more than so many bytes")
	f.Var(&s.smaller, "smaller", "it has fewer than so many bytes")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		if !f.Changed("larger") {
			s.larger = -1
		}
		if !f.Changed("smaller") {
			s.smaller = math.MaxInt64
		}
		if err := s.prepare(ctx, c); err != nil {
			return err
		}
		return eachPath(ctx, r, c, orRoot(args), func(path dfs.Path) error {
			return walk(ctx, c, path, func(e client.Entry) error {
				if !s.passes(&e) {
					return nil
				}
				return r.Show(e, "%s", display.Quoted(e.Path))
			})
		})
	})
	return command
}

// walk calls visit with what a path leads to, and then with all below it.
func walk(ctx context.Context, c *client.Client, path dfs.Path, visit func(client.Entry) error) error {
	top, err := c.Stat(ctx, path.String())
	if err != nil {
		return err
	}
	if err := visit(top); err != nil || !top.IsDir() {
		return err
	}
	for e, err := range c.Walk(ctx, top.Path, client.WalkOptions{}) {
		if err != nil {
			return err
		}
		if err := visit(e); err != nil {
			return err
		}
	}
	return nil
}

func (s *search) prepare(ctx context.Context, c *client.Client) (err error) {
	kind, known := map[string]string{"": "", "f": client.TypeFile, "d": client.TypeDirectory, "l": client.TypeSymlink}[s.kind]
	if !known {
		return arguments.Errorf("-type is f, d or l, not %q", s.kind)
	}
	if _, err := match(s.name, ""); err != nil {
		return arguments.Errorf("-name: %q is not a pattern; write it like '*.log'", s.name)
	}
	s.kind = kind
	if s.after, err = moment(ctx, c, s.newer); err == nil {
		s.before, err = moment(ctx, c, s.older)
	}
	return err
}

// moment reads a WHEN; "" is the zero time.
func moment(ctx context.Context, c *client.Client, text string) (time.Time, error) {
	if age, err := time.ParseDuration(text); err == nil {
		return time.Now().Add(-age), nil
	}
	for _, layout := range []string{time.RFC3339, time.DateTime, time.DateOnly} {
		if at, err := time.ParseInLocation(layout, text, time.Local); err == nil || text == "" {
			return at, nil
		}
	}
	entry, err := c.Stat(ctx, text)
	if missing(err) {
		err = arguments.Errorf("%q is no age like 36h, no date like 2030-01-31, and no file", text)
	}
	return entry.MTime, err
}

func (s *search) passes(e *client.Entry) bool {
	_, name := path.Split(e.Path)
	named, _ := match(s.name, name) // prepare has seen it
	return named && (s.kind == "" || s.kind == e.Type) && e.Size > int64(s.larger) && e.Size < int64(s.smaller) &&
		(s.after.IsZero() || e.MTime.After(s.after)) && (s.before.IsZero() || e.MTime.Before(s.before))
}
