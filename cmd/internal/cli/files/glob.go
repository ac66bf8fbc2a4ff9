package files

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// globRule tells whether one component of a path may be a pattern.
type globRule func(component string) bool

// starred is the default rule: a component may be a pattern only if it has a *, or an escaped [ or ?. A bare [ or ?
// is not enough, because names such as "r[1].txt" and "why?.mp3" are common. If such a file is deleted, the same
// argument must not begin to match other files.
func starred(component string) bool {
	return strings.Contains(component, "*") || strings.Contains(component, `\[`) || strings.Contains(component, `\?`)
}

// anyWildcard is the rule of --glob.
func anyWildcard(component string) bool { return strings.ContainsAny(component, "*?[") }

func ruleOf(r *subcommand.Run) globRule {
	switch {
	case r.NoGlob:
		return func(string) bool { return false }
	case r.Glob:
		return anyWildcard
	}
	return starred
}

// compileComponent returns a function that matches names against one component of a pattern. As in the shell, a name
// with a leading dot matches only if the component begins with a dot too.
func compileComponent(component string) (func(name string) bool, error) {
	pattern, err := compileWildcard(component, false)
	if err != nil {
		return nil, arguments.Errorf("%s is not a valid pattern: %s, or add --no-glob if it is a name", component, err)
	}
	dotted := strings.HasPrefix(component, ".") || strings.HasPrefix(component, `\.`)
	return func(name string) bool { return (dotted || name[0] != '.') && pattern.MatchString(name) }, nil
}

// literalDepth returns how many leading components of a path are literal names, not patterns. A component is
// literal if the rule finds no wildcard in it, or if something with exactly that name exists.
func literalDepth(ctx context.Context, c *client.Client, named dfs.Path, rule globRule) (int, error) {
	names := named.Names()
	for i, name := range names {
		if !rule(name) {
			continue
		}
		_, err := c.Lstat(ctx, "/"+path.Join(names[:i+1]...))
		if missing(err) || dfs.Hidden(err) {
			return i, nil
		}
		if err != nil {
			return 0, err
		}
	}
	return len(names), nil
}

// glob returns the existing paths that match a pattern. literal is the number of its leading components that are
// taken as plain names; see literalDepth.
func glob(ctx context.Context, c *client.Client, pattern dfs.Path, literal int, rule globRule) ([]dfs.Path, error) {
	found := []dfs.Path{dfs.Root} // the paths that match the components so far
	for i, component := range pattern.Names() {
		var matches func(string) bool // nil if the component is a plain name
		var err error
		if i >= literal && rule(component) {
			if matches, err = compileComponent(component); err != nil {
				return nil, err
			}
		}
		belowWildcard := i > literal
		var below []dfs.Path
		for _, dir := range found {
			names := []string{component}
			var err error
			if matches != nil {
				names, err = matchingNames(ctx, c, dir, matches)
			} else if belowWildcard { // a plain name below a wildcard must exist
				_, err = c.Lstat(ctx, path.Join(dir.String(), component))
			}
			unreadable := dfs.Hidden(err) || errors.Is(err, client.ErrInvalid) // ErrInvalid: a loop of links
			switch {
			case missing(err):
				continue
			case belowWildcard && unreadable: // the user did not name this directory, so it is no error
				continue
			case err != nil:
				return nil, err
			}
			for _, name := range names {
				child, err := dir.Join(name)
				if err != nil {
					return nil, err
				}
				below = append(below, child)
			}
		}
		found = below
	}
	return found, nil
}

func matchingNames(ctx context.Context, c *client.Client, dir dfs.Path, matches func(string) bool) (names []string, err error) {
	for entry, err := range c.List(ctx, dir.String()) {
		if err != nil {
			return nil, err
		}
		if matches(entry.Name) {
			names = append(names, entry.Name)
		}
	}
	return names, nil
}

// expand returns the paths that an argument stands for: the matches of a pattern, or else the
// path itself, which need not exist. An argument with a trailing slash means only directories.
func expand(ctx context.Context, r *subcommand.Run, c *client.Client, arg string) (paths []dfs.Path, isPattern bool, err error) {
	named, err := arguments.RemotePath(arg)
	if err != nil {
		return nil, false, err
	}
	literal, err := literalDepth(ctx, c, named, ruleOf(r))
	if err != nil {
		return nil, false, err
	}
	onlyDirectories := strings.HasSuffix(arg, "/")
	if literal == len(named.Names()) { // no pattern
		suggestGlob(ctx, r, c, named)
		if onlyDirectories && !named.IsRoot() {
			err = requireDirectory(ctx, c, named)
		}
		return []dfs.Path{named}, false, err
	}
	matches, err := glob(ctx, c, named, literal, ruleOf(r))
	if err != nil {
		return nil, true, err
	}
	for _, match := range matches {
		if onlyDirectories {
			entry, err := c.Lstat(ctx, match.String())
			if unlessMissing(err) != nil {
				return nil, true, err
			}
			if !entry.IsDir() { // also if it has just been deleted
				continue
			}
		}
		paths = append(paths, match)
	}
	switch {
	case len(paths) > 0:
		return paths, true, nil
	case strings.Contains(arg, "{"):
		return nil, true, dfs.Errorf(dfs.NotFound, "nothing matches %s; braces are not expanded, so give one pattern for each alternative", named)
	}
	suggestGlob(ctx, r, c, named)
	return nil, true, dfs.Errorf(dfs.NotFound, "nothing matches %s; add --no-glob if it is a name", named)
}

// suggestGlob prints a notice if a path with a bare ? or [ does not exist, but would match files with --glob. It
// ignores errors, because it gives only a hint.
func suggestGlob(ctx context.Context, r *subcommand.Run, c *client.Client, named dfs.Path) {
	needsGlobFlag := func(name string) bool { return anyWildcard(name) && !starred(name) }
	if r.Glob || r.NoGlob || !slices.ContainsFunc(named.Names(), needsGlobFlag) {
		return
	}
	literal, err := literalDepth(ctx, c, named, anyWildcard)
	if err != nil || literal == len(named.Names()) {
		return
	}
	if matches, _ := glob(ctx, c, named, literal, anyWildcard); len(matches) > 0 {
		r.Notice("in " + named.String() + ", ? and [ are part of a name; --glob makes them wildcards, which match " + matches[0].String())
	}
}

func requireDirectory(ctx context.Context, c *client.Client, p dfs.Path) error {
	entry, err := c.Stat(ctx, p.String())
	if err == nil && !entry.IsDir() {
		return dfs.Errorf(dfs.NotDirectory, "%s is not a directory; leave out the trailing slash", p)
	}
	return err
}

// expandAll expands the patterns among the sources of a subcommand, before any source is processed. An argument
// that is no pattern stays as it was typed, and a trailing "/." stays on every match. expandAll refuses two
// sources with the same base name.
func expandAll(ctx context.Context, r *subcommand.Run, c *client.Client, args []string) (sources []string, err error) {
	// Check the plain names first, which needs no request. All sources are checked again at the end.
	plain := slices.DeleteFunc(slices.Clone(args), anyWildcard)
	if err := checkDistinctNames(plain, path.Base); err != nil {
		return nil, err
	}
	for _, arg := range args {
		pattern, suffix := arg, ""
		if strings.HasSuffix(arg, "/.") {
			pattern = strings.TrimSuffix(arg, ".") // the slash stays, so that only directories match
			suffix = "/."
		}
		paths, isPattern, err := expand(ctx, r, c, pattern)
		// A pattern that fails, or a file with a trailing slash, stops the whole command. Any other error is ignored
		// here: it recurs when its source is processed, and then does not stop the other sources.
		fatal := isPattern || dfs.CodeOf(err) == dfs.NotDirectory
		if err != nil && fatal {
			return nil, err
		}
		if !isPattern {
			sources = append(sources, arg)
			continue
		}
		for _, p := range paths {
			sources = append(sources, p.String()+suffix)
		}
	}
	return sources, checkDistinctNames(sources, path.Base)
}
