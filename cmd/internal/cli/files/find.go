package files

import (
	"cmp"
	"context"
	"errors"
	"io"
	"path"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func findCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "find [PATH...] [EXPRESSION]",
		Short: "Print the paths that pass all tests",
		Long: `Print the paths at and below PATH that pass all tests. As in find(1), flags take one
dash or two, tests combine with -not or !, -o and parentheses, and a symbolic link is
followed only if it is a PATH with a trailing slash. Paths are absolute, also for -path.

WHEN is an age like 36h or 30d, a date like 2030-01-31, a time like
2030-01-31T12:00:00Z, or the path of a file.`,
		Example: `  dfs find /logs -name '*.gz' -older 30d
  dfs find / -type f -larger 1GiB -not -path '/archive/*'
  dfs find /docs -iname '*.tmp' -print0 | xargs -0 dfs rm -f --no-glob`,
	}
	var conditions []term
	pathsBefore := 0 // how many PATH arguments came before the first term of the expression
	f := command.Flags()
	f.SortFlags = false
	// Each test and operator is a flag. Its setter appends a term to conditions, which keeps the order of the flags.
	setterFor := func(name string) func(string) error {
		return func(value string) error {
			if len(conditions) == 0 {
				pathsBefore = f.NArg()
			}
			conditions = append(conditions, term{name, value})
			return nil
		}
	}
	for _, test := range []struct{ name, help string }{
		{"name", "the name matches `GLOB`"},
		{"iname", "the name matches `GLOB` in any case"},
		{"path", "the whole path matches `GLOB`, in which * also matches /"},
		{"ipath", "the whole path matches `GLOB` in any case"},
		{"type", "it is a file, a directory or a symbolic link: `f|d|l`"},
		{"user", "its owner is `OWNER`: a user ID, or the name of a key"},
		{"group", "its group has this `ID`"},
		{"newer", "it was modified after `WHEN`"},
		{"older", "it was modified before `WHEN`"},
		{"larger", "it has more than `SIZE` bytes"},
		{"smaller", "it has fewer than `SIZE` bytes"},
	} {
		f.Func(test.name, test.help, setterFor(test.name))
	}
	for _, flag := range []struct{ name, shorthand, help string }{ // operators and actions, which take no value
		{"not", "", "negate the next test"},
		{"and", "a", "both tests pass (the default)"},
		{"or", "o", "either test passes"},
		{"print", "", "print the path and a newline (the default)"},
		{"print0", "0", "print the path and a NUL, for xargs -0"},
		{"(", "", ""}, {")", "", ""},
	} {
		f.BoolFuncP(flag.name, flag.shorthand, flag.help, func(value string) error {
			if value != "true" { // what pflag passes for a flag without a value
				return errors.New("it takes no value")
			}
			return setterFor(flag.name)("")
		})
		f.Lookup(flag.name).Hidden = flag.help == ""
	}
	var minDepth, maxDepth count
	f.Var(&maxDepth, "maxdepth", "descend at most `N` levels below PATH")
	f.Var(&minDepth, "mindepth", "skip what is less than `N` levels below PATH")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		if 0 < pathsBefore && pathsBefore < len(args) { // there are paths both before and after the first test
			return arguments.Errorf("unexpected %q after a test; put paths first, and quote patterns so that the shell does not expand them", args[pathsBefore])
		}
		if r.JSON && f.Changed("print0") {
			return arguments.Errorf("-print0 and --json exclude each other; choose one")
		}
		s := search{r: r, c: c, minDepth: int64(minDepth), maxDepth: dfs.MaxPathDepth}
		if f.Changed("maxdepth") {
			s.maxDepth = int64(maxDepth)
		}
		var err error
		if s.expression, err = parseExpression(ctx, c, conditions, s.print); err != nil {
			return err
		}
		return subcommand.Each(ctx, r, orRoot(args), func(arg string) error {
			followLink := strings.HasSuffix(arg, "/")
			return eachPath(ctx, r, c, []string{arg}, func(top dfs.Path) error { return s.run(ctx, top, followLink) })
		})
	})
	return command
}

// search is one run of find.
type search struct {
	r                  *subcommand.Run
	c                  *client.Client
	expression         predicate
	minDepth, maxDepth int64
	outputErr          error             // of the last print
	closed             closedDirectories // that the caller may not enter; reported at the end
}

func (s *search) print(e *client.Entry, nul bool) {
	if nul {
		_, s.outputErr = io.WriteString(s.r.Stdout, e.Path+"\x00")
	} else {
		s.outputErr = s.r.Show(e, "%s", display.Quoted(e.Path))
	}
}

func (s *search) visit(e client.Entry, depth int64) error {
	if depth >= s.minDepth {
		s.expression(&e) // its actions print
	}
	return s.outputErr
}

func (s *search) run(ctx context.Context, top dfs.Path, followLink bool) error {
	stat := s.c.Lstat
	if followLink {
		stat = s.c.Stat
	}
	entry, err := stat(ctx, top.String())
	if err != nil {
		return err
	}
	if entry.Type == client.TypeSymlink {
		s.r.Notice(display.Quoted(top.String()) + " is a symbolic link, which is not followed; add a trailing slash to search the directory that it leads to")
	}
	entry.Path = top.String() // as it was named, not where links lead
	if err := s.visit(entry, 0); err != nil || !entry.IsDir() {
		return err
	}
	s.closed = nil
	err = s.descend(ctx, entry.Path, 0)
	closedErr := s.closed.report(ctx, s.r)
	return cmp.Or(err, closedErr)
}

// descend visits what is below dir, which lies depth levels below PATH. Without -maxdepth, one deep walk yields
// everything. With it, descend lists one directory at a time and recurses, so that it reads nothing deeper.
func (s *search) descend(ctx context.Context, dir string, depth int64) error {
	if depth >= s.maxDepth {
		return nil
	}
	shallow := s.maxDepth < dfs.MaxPathDepth
	for e, err := range s.c.Walk(ctx, dir, client.WalkOptions{Shallow: shallow, GrantedOnly: true}) {
		if err != nil {
			return err
		}
		e.Path = path.Join(dir, e.Name)
		// In a deep walk, e.Name is a path relative to dir, and each slash in it is one more level.
		levelsBelowDir := 1 + strings.Count(strings.TrimSuffix(e.Name, "/"), "/")
		if err := s.visit(e, depth+int64(levelsBelowDir)); err != nil {
			return err
		}
		if depth+1 < s.maxDepth { // a closed directory at the depth limit is no error: find would not enter it
			s.closed.note(&e)
		}
		if shallow && e.IsDir() && !e.Closed {
			if err := unlessMissing(s.descend(ctx, e.Path, depth+1)); err != nil {
				return err
			}
		}
	}
	return nil
}
