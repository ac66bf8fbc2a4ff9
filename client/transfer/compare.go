package transfer

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Location is a directory or a file, in the cluster or on this machine.
type Location struct {
	Path   string
	Remote bool
}

// Actions of the Steps of Compare, beside Failed and Noticed. Their Path is that in the target.
const (
	Differs = "differ"  // in type, content or link target
	Missing = "missing" // only the source has it
	Extra   = "extra"   // only the target has it
)

// CompareOptions say how trees are compared.
type CompareOptions struct {
	Filter
	OneWay bool       // ignore what only the target has
	Report func(Step) // is called one at a time, and may be nil
}

// Comparison counts the outcome of Compare.
type Comparison struct {
	Same    int64 `json:"same"` // files and links; the other counts include directories
	Differ  int64 `json:"differ"`
	Missing int64 `json:"missing"`
	Extra   int64 `json:"extra"`
	Failed  int64 `json:"failed"` // could not be read
}

// Equal tells whether everything was compared, and no difference was found.
func (c Comparison) Equal() bool { return c == Comparison{Same: c.Same} }

// Compare compares the names, types, link targets and content of two trees. It reads files of
// equal size in full and compares their SHA-256, whatever their modes and times. A difference is
// no error.
func Compare(ctx context.Context, c *client.Client, from, to Location, o CompareOptions) (result Comparison, err error) {
	open := func(l Location) tree {
		if l.Remote {
			return newRemote(ctx, c, l.Path, Options{}, nil)
		}
		return newLocal(l.Path, Options{})
	}
	source, target := open(from), open(to)
	counters := map[string]*int64{Differs: &result.Differ, Missing: &result.Missing, Extra: &result.Extra, Failed: &result.Failed}
	r := &reporter{callback: func(step Step) {
		if counter := counters[step.Action]; counter != nil {
			*counter++
		}
		if o.Report != nil {
			o.Report(step)
		}
	}}
	ctx, r.stop = context.WithCancelCause(ctx)
	defer r.stop(nil)
	l, err := scan(ctx, source, target, Options{Filter: o.Filter, Delete: !o.OneWay}, r)
	if err != nil {
		return result, err
	}
	var small, large []*item
	for _, key := range slices.Sorted(maps.Keys(l.wanted)) {
		switch it, old := l.wanted[key], l.found[key]; {
		case old == nil:
			r.report(Step{Action: Missing, Path: target.path(key)})
		case !mayBeSame(it, old):
			r.report(Step{Action: Differs, Path: target.path(key)})
		case it.size > smallFile:
			large = append(large, it)
		case it.size > 0:
			small = append(small, it)
		case !it.mode.IsDir():
			result.Same++
		}
	}
	for _, key := range slices.Sorted(maps.Keys(l.found)) {
		if old := l.found[key]; l.wanted[key] == nil && !o.OneWay && !old.isSpecial() && !l.protected[key] {
			r.report(Step{Action: Extra, Path: target.path(key)})
		}
	}
	compare := func(it *item) error {
		var a, b string
		var errSource, errTarget error
		var both sync.WaitGroup
		both.Go(func() { a, errSource = source.sha256(ctx, it.key) })
		b, errTarget = target.sha256(ctx, it.key)
		both.Wait()
		switch {
		case errSource != nil:
			r.fail(ctx, source.path(it.key), errSource)
		case errTarget != nil:
			r.fail(ctx, target.path(it.key), errTarget)
		case a != b:
			r.report(Step{Action: Differs, Path: target.path(it.key)})
		default:
			r.count(&result.Same, 1)
		}
		return cmp.Or(errSource, errTarget)
	}
	r.parallel(ctx, small, manySmall, compare)
	r.parallel(ctx, large, manyLarge, compare)
	if ctx.Err() != nil {
		return result, dfs.Errorf(dfs.Unavailable, "the comparison has stopped before its end: %w", context.Cause(ctx))
	}
	return result, nil
}
