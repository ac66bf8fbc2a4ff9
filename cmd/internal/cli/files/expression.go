package files

import (
	"context"
	"errors"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// term is a test, an operator or an action of find: the name of its flag, and the value if the flag takes one.
type term struct{ name, value string }

func (t term) isAction() bool { return t.name == "print" || t.name == "print0" }

func (t term) String() string {
	if t.name == "(" || t.name == ")" {
		return t.name
	}
	return "-" + t.name
}

// predicate evaluates a part of an expression for an entry.
type predicate func(*client.Entry) bool

// parser reads the terms of find by the grammar of find(1): -not binds tightest, then -and, then -or.
type parser struct {
	rest  []term                          // not yet read
	c     *client.Client                  // for the files that -newer and -older name
	print func(e *client.Entry, nul bool) // nul ends the path with NUL, for -print0
}

// parseExpression returns a predicate that calls print for the entries that are to be printed. As in find(1), an
// expression without an action gets an implicit -print.
func parseExpression(ctx context.Context, c *client.Client, conditions []term, print func(e *client.Entry, nul bool)) (predicate, error) {
	if len(conditions) == 0 { // an empty expression prints everything
		conditions = []term{{name: "print"}}
	}
	p := parser{rest: conditions, c: c, print: print}
	expression, err := p.whole(ctx)
	if !slices.ContainsFunc(conditions, term.isAction) {
		expression = both(expression, p.action("print"))
	}
	return expression, err
}

func both(a, b predicate) predicate { return func(e *client.Entry) bool { return a(e) && b(e) } }

func (p *parser) at(name string) bool { return len(p.rest) > 0 && p.rest[0].name == name }

// accept consumes the next term if it has this name.
func (p *parser) accept(name string) bool {
	if !p.at(name) {
		return false
	}
	p.rest = p.rest[1:]
	return true
}

// whole parses all terms. The only term at which p.or stops early is a ")".
func (p *parser) whole(ctx context.Context) (predicate, error) {
	all, err := p.or(ctx)
	if err == nil && len(p.rest) > 0 {
		err = arguments.Errorf("a ) has no matching (")
	}
	return all, err
}

func (p *parser) or(ctx context.Context) (predicate, error) {
	left, err := p.and(ctx)
	if err != nil || !p.accept("or") {
		return left, err
	}
	right, err := p.or(ctx)
	return func(e *client.Entry) bool { return left(e) || right(e) }, err
}

func (p *parser) and(ctx context.Context) (predicate, error) {
	leftIsAction := len(p.rest) > 0 && p.rest[0].isAction()
	left, err := p.unary(ctx)
	isLastOperand := len(p.rest) == 0 || p.at("or") || p.at(")")
	if err != nil || isLastOperand {
		return left, err
	}
	// find(1) accepts "-print -name x", and prints every path. Refuse it, because the output may be piped into rm.
	if leftIsAction {
		return nil, arguments.Errorf("%s comes after the path is printed, and so has no effect; put -print or -print0 last", p.rest[0])
	}
	p.accept("and") // optional between two tests
	right, err := p.and(ctx)
	return both(left, right), err
}

func (p *parser) unary(ctx context.Context) (predicate, error) {
	if len(p.rest) == 0 {
		return nil, arguments.Errorf("the expression ends where a test is expected")
	}
	t := p.rest[0]
	p.rest = p.rest[1:]
	switch t.name {
	case "not":
		inner, err := p.unary(ctx)
		return func(e *client.Entry) bool { return !inner(e) }, err
	case "(":
		inner, err := p.or(ctx)
		if err == nil && !p.accept(")") {
			err = arguments.Errorf("a ( has no matching )")
		}
		return inner, err
	case ")", "and", "or":
		return nil, arguments.Errorf("%s needs a test before it", t)
	case "print", "print0":
		return p.action(t.name), nil
	}
	if t.value == "" {
		return nil, arguments.Errorf("%s needs a value that is not empty", t)
	}
	switch t.name {
	case "type":
		return typeTest(t)
	case "user", "group":
		return ownerTest(t)
	case "larger", "smaller":
		return sizeTest(t)
	case "newer", "older":
		return p.timeTest(ctx, t)
	}
	return patternTest(t)
}

func (p *parser) action(name string) predicate {
	return func(e *client.Entry) bool {
		p.print(e, name == "print0")
		return true
	}
}

func typeTest(t term) (predicate, error) {
	typeByLetter := map[string]string{"f": client.TypeFile, "d": client.TypeDirectory, "l": client.TypeSymlink}
	var types []string
	for letter := range strings.SplitSeq(t.value, ",") {
		kind, known := typeByLetter[letter]
		if !known {
			return nil, arguments.Errorf("-type is f, d or l, not %q", letter)
		}
		types = append(types, kind)
	}
	return func(e *client.Entry) bool { return slices.Contains(types, e.Type) }, nil
}

// ownerTest is -user or -group. An entry may be owned by a key and have a user ID as well; -user matches either.
func ownerTest(t term) (predicate, error) {
	has := func(e *client.Entry, attribute string) bool {
		value, _ := e.Attributes.Get(attribute)
		return value == t.value
	}
	if t.name == "user" {
		return func(e *client.Entry) bool { return has(e, dfs.AttrUID) || has(e, dfs.AttrOwnerKey) }, nil
	}
	if _, err := strconv.ParseUint(t.value, 10, 32); err != nil {
		return nil, arguments.Errorf("-group takes a number, not %q: the cluster knows no names of groups", t.value)
	}
	return func(e *client.Entry) bool { return has(e, dfs.AttrGID) }, nil
}

func sizeTest(t term) (predicate, error) {
	size, err := arguments.Named(t.String(), dfs.ParseSize, t.value)
	if t.name == "larger" {
		return func(e *client.Entry) bool { return e.Size > size }, err
	}
	return func(e *client.Entry) bool { return e.Size < size }, err
}

// patternTest is -name, -path, or their forms -iname and -ipath that ignore case.
func patternTest(t term) (predicate, error) {
	ignoreCase := t.name[0] == 'i'
	wholePath := strings.HasSuffix(t.name, "path")
	// A path begins with a slash, which only a slash, a wildcard or an escape can match. It does not end in one.
	canMatchPath := strings.ContainsAny(t.value[:1], `/*?[\`) && !strings.HasSuffix(t.value, "/")
	pattern, err := compileWildcard(t.value, ignoreCase)
	switch {
	case err != nil:
		return nil, arguments.Errorf("%s %s is not a valid pattern: %s", t, t.value, err)
	case t.value == "/": // valid: the name and the path of the root
	case !wholePath && strings.Contains(t.value, "/"):
		return nil, arguments.Errorf("%s %s can match nothing, because a name has no slash; use -path", t, t.value)
	case wholePath && !canMatchPath:
		return nil, arguments.Errorf("%s %s can match nothing, because a path begins with a slash and does not end in one; write it like '/logs/old/*' or '*/old/*'", t, t.value)
	}
	if wholePath {
		return func(e *client.Entry) bool { return pattern.MatchString(e.Path) }, nil
	}
	return func(e *client.Entry) bool { return pattern.MatchString(path.Base(e.Path)) }, nil
}

func (p *parser) timeTest(ctx context.Context, t term) (predicate, error) {
	at, err := p.when(ctx, t)
	if t.name == "newer" {
		return func(e *client.Entry) bool { return e.MTime.After(at) }, err
	}
	return func(e *client.Entry) bool { return e.MTime.Before(at) }, err
}

// when parses the value of -newer or -older: an age, a time, or else the path of a file, which stands for its mtime.
func (p *parser) when(ctx context.Context, t term) (time.Time, error) {
	if age, err := arguments.ParseDuration(t.value); err == nil && age < 0 {
		return time.Time{}, arguments.Errorf("%s %s is in the future; write an age without a minus sign", t, t.value)
	}
	if at, ok := parseMoment(t.value); ok {
		return at, nil
	}
	var entry client.Entry
	file, err := arguments.RemotePath(t.value)
	if err == nil {
		entry, err = p.c.Lstat(ctx, file.String())
	}
	if missing(err) || errors.As(err, new(*arguments.Error)) {
		err = arguments.Errorf("%s: %q is no age like 36h or 30d, no date like 2030-01-31, and no existing file", t, t.value)
	}
	return entry.MTime, err
}

// parseMoment parses an age like 36h, which stands for that long ago, or a time, which is local unless it names its
// zone. A negative age is not ok.
func parseMoment(text string) (_ time.Time, ok bool) {
	if age, err := arguments.ParseDuration(text); err == nil {
		return time.Now().Add(-age), age >= 0
	}
	for _, layout := range []string{time.RFC3339, time.DateTime, "2006-01-02T15:04:05", "2006-01-02 15:04", time.DateOnly} {
		if at, err := time.ParseInLocation(layout, text, time.Local); err == nil {
			return at, true
		}
	}
	return time.Time{}, false
}
