package raftport

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"
)

// AppendEntriesPipeline is part of raft.Transport.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	inner, err := t.NetworkTransport.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	changes := t.changes(id) // lets accept refuse responses once another process has replaced the follower
	ctx, cancel := context.WithCancel(t.receiver.ctx)
	p := newPipeline(inner, func(args *raft.AppendEntriesRequest) error {
		return t.accept(ctx, id, changes, args)
	})
	p.cancel = cancel
	p.believes = func(term uint64) error { return t.terms.check(term, nil) }
	t.addLine(p, line{id, changes})
	p.closed = func() { t.removeLine(p) }
	return p.begin(), nil
}

// pipeline wraps raft's pipeline, to validate each response before raft sees it.
//
// It also closes itself after a response that makes raft stop reading responses: a newer term, a rejection or a
// failure. Raft may be sending at that moment, and waits for a free slot in the pipeline, which only reading a
// response makes. It would wait for ever, go on with heartbeats of an old term and never shut down.
type pipeline struct {
	raft.AppendPipeline
	record    func(*raft.AppendEntriesRequest) error // takes each acknowledged request; an error hides it from raft
	believes  func(term uint64) error                // refuses an implausible term; nil accepts all
	cancel    func()                                 // makes record return, if it waits
	responses chan raft.AppendFuture                 // validated, for raft
	ended     chan struct{}                          // closed by Close
	closed    func()                                 // told of Close; nil for nobody
	once      sync.Once
	relay     sync.WaitGroup // waits for passOn
}

func newPipeline(inner raft.AppendPipeline, note func(*raft.AppendEntriesRequest) error) *pipeline {
	p := &pipeline{AppendPipeline: inner, record: note, cancel: func() {}, responses: make(chan raft.AppendFuture), ended: make(chan struct{})}
	return p
}

// begin starts the goroutine that passes responses on to raft.
func (p *pipeline) begin() *pipeline {
	p.relay.Go(p.passOn)
	return p
}

// AppendEntries is part of raft.AppendPipeline.
func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	bound(args) // limits the commit index to the entries sent
	trim(args)  // limits the size of the message
	return p.AppendPipeline.AppendEntries(args, resp)
}

// passOn hands raft each response that passes validation. It closes the pipeline instead if the term of a response
// is implausible, or if record refuses an acknowledgement.
func (p *pipeline) passOn() {
	for {
		select {
		case resp := <-p.AppendPipeline.Consumer():
			request, response := resp.Request(), resp.Response()
			// Raft does not look at resp.Error: it also believes a response that was cut off.
			good := response.Success && response.Term <= request.Term
			if p.believes != nil && p.believes(response.Term) != nil || good && p.record(request) != nil {
				_ = p.AppendPipeline.Close() // raft notices when it sends the next one
				return
			}
			select {
			case p.responses <- resp:
			case <-p.ended:
				return
			}
			if !response.Success || response.Term > request.Term {
				_ = p.AppendPipeline.Close() // raft closes it, too, and sees the error
				return
			}
		case <-p.ended:
			return
		}
	}
}

// Consumer is part of raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// Close is part of raft.AppendPipeline.
func (p *pipeline) Close() error {
	p.once.Do(func() { close(p.ended) })
	p.cancel()
	err := p.AppendPipeline.Close()
	p.relay.Wait()
	if p.closed != nil {
		p.closed()
	}
	return err
}
