package transfer

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/posix"
)

// Location is a directory or a file, in the cluster or on this machine.
type Location struct {
	Path   string
	Remote bool
}

// Actions of the Steps of Compare, beside Failed and Noticed. Their Path is that in the target.
const (
	Differs = "differ"  // in what Step.What says
	Missing = "missing" // only the source has it
	Extra   = "extra"   // only the target has it
)

// CompareOptions say how trees are compared.
type CompareOptions struct {
	Filter
	OneWay bool       // ignore what only the target has
	Report func(Step) // is called one at a time, and may be nil

	// Metadata also compares what Options.Preserve keeps, but for times. NoOwner, NoXattrs and HardLinks are as in
	// Options. Of a plain upload, which stores no metadata, only the mode counts, and only if its source is private.
	Metadata, NoOwner, NoXattrs, HardLinks bool
}

// Comparison counts the results of Compare.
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
// equal size in full and compares their SHA-256, whatever their times. A difference is
// no error.
func Compare(ctx context.Context, c *client.Client, from, to Location, o CompareOptions) (result Comparison, err error) {
	kept := Options{Preserve: o.Metadata, NoOwner: o.NoOwner, NoXattrs: o.NoXattrs}
	open := func(l Location, other Location) tree { // makes the tree for l
		here := newLocal(l.Path, kept)
		here.scope.Exact = !o.OneWay // Exact: extended attributes that only the target has are a difference
		if !l.Remote {
			return here
		}
		there := newRemote(ctx, c, l.Path, kept, nil)
		if there.scope.Exact = !o.OneWay; !other.Remote {
			there.facing(here)
		}
		return there
	}
	source, target := open(from, to), open(to, from)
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
	l, err := scan(ctx, source, target, Options{Filter: o.Filter, Delete: !o.OneWay, Preserve: o.Metadata}, r)
	if err != nil {
		return result, err
	}
	var small, large []*item // the files whose content has to be read
	links := newHardLinks()
	for _, key := range slices.Sorted(maps.Keys(l.wanted)) {
		it, old := l.wanted[key], l.found[key]
		if old == nil {
			r.report(Step{Action: Missing, Path: target.path(key)})
			continue
		}
		var what []string
		upload := !from.Remote && old.metadata().Bare // old is a plain upload, which stores no metadata
		switch {
		case it.mode.Type() != old.mode.Type():
			what = append(what, "type")
		case o.Metadata && !it.unlisted:
			if d := metadataDifference(target, it, old, upload); d != 0 {
				what = append(what, d.String())
			}
		}
		if o.HardLinks && !upload && !it.mode.IsDir() && it.isKindOf(old) {
			// The links differ if the target joins two files of the source, or separates two names of one.
			if leader, joined := links.add(it, old); joined || leader != nil && l.found[leader.key].id != old.id {
				what = append(what, "hard links")
			}
		}
		if it.mode.Type() == old.mode.Type() && !mayBeSame(it, old) {
			what = append(what, "content")
		}
		switch {
		case what != nil:
			r.report(Step{Action: Differs, Path: target.path(key), What: strings.Join(what, ", ")})
		case it.size > smallFile:
			large = append(large, it)
		case it.size > 0:
			small = append(small, it)
		case !it.mode.IsDir(): // an empty file or a link has no content to read
			result.Same++
		}
	}
	for _, key := range slices.Sorted(maps.Keys(l.found)) {
		if old := l.found[key]; l.wanted[key] == nil && !o.OneWay && !old.isSkipped(o.Metadata) && !l.protected[key] {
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
			r.report(Step{Action: Differs, Path: target.path(it.key), What: "content"})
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

// metadataDifference compares an item with old, which is in the target and may be a plain upload of it.
func metadataDifference(target tree, it, old *item, upload bool) posix.Difference {
	source, copied := it.metadata(), old.metadata()
	if upload && source.Private() { // a plain upload does not keep it private
		return posix.InMode
	} else if upload {
		return 0
	}
	d := target.differences(it, old)
	if _, inCluster := target.(*remote); inCluster && source.Bare { // a transfer would leave these alone
		d |= source.Compare(copied) & (posix.InMode | posix.InACL)
	}
	return d
}
