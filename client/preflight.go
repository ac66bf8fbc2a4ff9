package client

import (
	"cmp"
	"context"
	"sync"

	"github.com/dfs-go/dfs-go/internal/batch"
	"github.com/dfs-go/dfs-go/internal/clientcore/namenodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// Preflight asks the NameNode whether it would accept a series of changes, and makes none. Each
// method returns the error that the change would get now. Earlier changes count toward quotas, and
// what they remove is gone. Concurrent calls share requests.
type Preflight struct {
	c   *Client
	ctx context.Context
	// askInBatch is the method Ask of a batch.Batcher. A field of that generic type would make every importer of this
	// package compile the type again.
	askInBatch func(context.Context, dfs.Planned) (rejection error, begun bool, err error)
	pending    []dfs.Growth // quota use of the earlier changes; only the one batch in flight touches it

	mu      sync.Mutex
	removed map[dfs.Path]bool // the paths that earlier changes have deleted or renamed
	emptied map[dfs.Path]int  // by directory: how many of its entries they have deleted or renamed
}

// Preflight begins a series. All its requests are made with ctx.
func (c *Client) Preflight(ctx context.Context) *Preflight {
	p := &Preflight{c: c, ctx: ctx, removed: make(map[dfs.Path]bool), emptied: make(map[dfs.Path]int)}
	// One request is in flight at a time, so that each knows the quota use of the one before. The changes that wait
	// meanwhile go together in the next.
	batches := &batch.Batcher[dfs.Planned, error]{
		Limit: 1, Carry: p.send,
		Fit: func(waiting []dfs.Planned) int { return min(len(waiting), protocol.MaxPlanned) },
		Start: func(send func()) bool {
			go send() // it does not outlive the callers of check, who wait for its results
			return true
		},
	}
	p.askInBatch = batches.Ask
	return p
}

// send checks a batch of changes in one request, and returns the rejection of each, or nil.
func (p *Preflight) send(changes []dfs.Planned) []error {
	var reply protocol.PreflightReply
	err := p.c.names.Call(p.ctx, protocol.Preflight, leader.Request{Body: protocol.PreflightRequest{Changes: changes, Pending: p.pending}, Out: &reply})
	if err == nil && len(reply.Rejections) != len(changes) {
		err = dfs.Errorf(dfs.Internal, "the NameNode has checked %d of %d changes", len(reply.Rejections), len(changes))
	}
	if err == nil {
		p.pending = reply.Pending
	}
	results := make([]error, len(changes))
	for i := range results {
		if err != nil {
			results[i] = err
		} else if rejection := reply.Rejections[i]; rejection.Code != "" {
			results[i] = rejection.Err()
		}
	}
	return results
}

// ask checks one change at a path. It remembers accepted deletions and renames, so that a later deletion or rename
// finds those paths gone and their directories emptier.
func (p *Preflight) ask(name string, change dfs.Planned) error {
	return resultOf(p.c.names.At(p.ctx, name, namenodes.KeepLast, func(path dfs.Path) error {
		change.Path = path
		if change.Op != dfs.PlanDelete && change.Op != dfs.PlanRename {
			return p.check(change)
		}
		p.mu.Lock() // held during the request, so that the next deletion or rename sees the result
		defer p.mu.Unlock()
		for above := path; !above.IsRoot(); above = above.Parent() {
			if p.removed[above] {
				return dfs.Errorf(dfs.NotFound, "there is no %s", path)
			}
		}
		change.Emptied = p.emptied[path]
		err := p.check(change)
		if err == nil && path != change.To { // a rename onto itself removes nothing
			p.removed[path] = true
			p.emptied[path.Parent()]++
		}
		return err
	}))
}

// check sends one change with the next batch, and returns its rejection, or nil.
func (p *Preflight) check(change dfs.Planned) error {
	// The wait needs no cancellation of its own: when p.ctx ends, send fails and delivers that error.
	rejection, _, err := p.askInBatch(context.WithoutCancel(p.ctx), change)
	return cmp.Or(err, rejection)
}

// Delete checks Client.Delete with the options Recursive and Permanent.
func (p *Preflight) Delete(name string, options DeleteOptions) error {
	return p.ask(name, dfs.Planned{Op: dfs.PlanDelete, Recursive: options.Recursive, Permanent: options.Permanent})
}

// Rename checks Client.RenameWith; replace is Placing.Replace.
func (p *Preflight) Rename(from, to string, replace bool) error {
	return p.askBetween(from, to, dfs.Planned{Op: dfs.PlanRename, Replace: replace})
}

// Copy checks Client.CopyAll; replace is Placing.Replace.
func (p *Preflight) Copy(from, to string, replace bool) error {
	// The client supplies the size, because the source may be in a snapshot, for which NameNodes keep no totals.
	size, err := p.c.Usage(p.ctx, from)
	if err != nil {
		return err
	}
	return p.askBetween(from, to, dfs.Planned{Op: dfs.PlanCopy, Replace: replace, Size: dfs.Usage(size.Amount)})
}

func (p *Preflight) askBetween(from, to string, change dfs.Planned) error {
	return resultOf(p.c.names.At(p.ctx, to, namenodes.KeepLast, func(target dfs.Path) error {
		change.To = target
		return p.ask(from, change)
	}))
}

// Put checks the rights and the quotas for storing so much at a path, which has no symbolic link on
// the way. A file that is there goes into the trash, unless permanent.
func (p *Preflight) Put(name string, size Amount, permanent bool) error {
	return p.ask(name, dfs.Planned{Op: dfs.PlanPut, Size: dfs.Usage(size), Permanent: permanent})
}

// Mkdir checks the right to make a directory.
func (p *Preflight) Mkdir(name string) error { return p.ask(name, dfs.Planned{Op: dfs.PlanMkdir}) }

// Edit checks the right to change content or attributes in place.
func (p *Preflight) Edit(name string) error { return p.ask(name, dfs.Planned{Op: dfs.PlanEdit}) }

// Limit checks the right to set the quota or the snapshot schedule of a directory, which need not exist:
// the grant own above it.
func (p *Preflight) Limit(dir string) error { return p.ask(dir, dfs.Planned{Op: dfs.PlanLimit}) }

// Stage checks the rights to rename from and onto a path, which need not exist. A transfer needs them to write a file
// under a temporary name and then move it into place.
func (p *Preflight) Stage(name string) error { return p.ask(name, dfs.Planned{Op: dfs.PlanStage}) }
