package protocol

import (
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// maxQuery is far more than the longest path, a name and a few words need, with
// each byte of them escaped.
const maxQuery = 16 << 10 // bytes

// Query is the parameters of a URL, as Route.ParseQuery has accepted them. Each name occurs once.
type Query []parameter

type parameter struct{ name, value string }

// Get returns the value of a parameter, "" when it is not there.
func (q Query) Get(name string) string {
	for i := range q {
		if q[i].name == name {
			return q[i].value
		}
	}
	return ""
}

// mayBeEmpty are the optional parameters for which an empty value is the same as
// none. For all others it is an error: it may be a variable that was never set.
var mayBeEmpty = []string{QueryCursor, QueryLimit, QueryConsistency, QueryRecursive}

// ParseQuery is the one place where the query of a request becomes parameters. It ignores no part of the query: it
// refuses a malformed pair, a bad escape, a name that the route does not know or that has two different values, and
// an empty value where that has no meaning. The exceptions are public routes, Metrics and GetLeader. They take no
// parameters and ignore the query, because probes may add anything to their URLs.
func (r *Route) ParseQuery(raw string) (Query, error) {
	if raw == "" || r.ignoresQuery() {
		return nil, nil
	}
	if len(raw) > maxQuery {
		return nil, dfs.Errorf(dfs.TooLarge, "the query is %d bytes long; at most %d are possible", len(raw), maxQuery)
	}
	known := r.QueryNames()
	query := make(Query, 0, len(known))
	for pair := range strings.SplitSeq(raw, "&") {
		if pair == "" {
			continue
		}
		p, err := parseParameter(pair)
		if err != nil {
			return nil, err
		}
		switch {
		case slices.Contains(query, p): // an exact repetition is harmless
			continue
		case slices.ContainsFunc(query, func(other parameter) bool { return other.name == p.name }):
			return nil, dfs.Errorf(dfs.Invalid, "the query has %s twice", p.name)
		case p.value == "" && slices.Contains(mayBeEmpty, p.name): // accepted, even if the route does not know the name
		case !slices.Contains(known, p.name):
			return nil, dfs.Errorf(dfs.Invalid, "the query has %.40q, which %s %s does not know; it knows %s", p.name, r.Method, r.Pattern, listNames(known))
		case p.value == "":
			return nil, dfs.Errorf(dfs.Invalid, "the query has no value for %s; leave it out, or say one", p.name)
		}
		query = append(query, p)
	}
	return query, nil
}

func (r *Route) ignoresQuery() bool {
	return r.Permission == Public || *r == Metrics || *r == GetLeader
}

// parseParameter parses and unescapes one name=value of a query.
func parseParameter(pair string) (p parameter, err error) {
	name, value, hasValue := strings.Cut(pair, "=")
	// A parameter that may be empty needs no "=". QueryRecursive does need it: a bare "recursive" looks like true,
	// but its empty value would mean false.
	if !hasValue && name != QueryRecursive {
		hasValue = slices.Contains(mayBeEmpty, name)
	}
	if !hasValue || strings.Contains(pair, ";") {
		return p, dfs.Errorf(dfs.Invalid, "the query has %.40q, which is not name=value; a ';' in a value is written %%3B, and an '&' %%26", pair)
	}
	p.name, err = url.QueryUnescape(name)
	if err == nil {
		p.value, err = url.QueryUnescape(value)
	}
	switch {
	case err != nil:
		return p, dfs.Errorf(dfs.Invalid, "the query has %.40q, in which a %% is not followed by two hexadecimal digits; a '%%' itself is written %%25", pair)
	case !utf8.ValidString(p.name) || !utf8.ValidString(p.value):
		return p, dfs.Errorf(dfs.Invalid, "the query has %.40q, which is not valid UTF-8", pair)
	}
	return p, nil
}

// count returns how many elements are in use.
func (p Parameters) count() int {
	if end := slices.Index(p[:], ""); end >= 0 {
		return end
	}
	return len(p)
}

// QueryNames returns the names that the query of a request may have. The caller must not change them.
func (r *Route) QueryNames() []string {
	names := slices.Clip(r.Query[:r.Query.count()])
	if *r == ListObjects { // it has more than fit into Parameters
		return append(names, QueryKey, QueryVersion)
	}
	return names
}

// String lists the names.
func (p Parameters) String() string { return listNames(p[:p.count()]) }

func listNames(names []string) string {
	if len(names) == 0 {
		return "no parameters"
	}
	return strings.Join(names, ", ")
}
