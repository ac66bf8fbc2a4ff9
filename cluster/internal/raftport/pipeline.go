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
	t.addPipeline(p, pipelineTarget{id, changes})
	p.onClose = func() { t.removePipeline(p) }
	return p.begin(), nil
}

// pipeline wraps raft's pipeline, to validate each response before raft sees it.
//
// It also closes itself after a response that makes raft stop reading responses: a newer term, a rejection or a
// failure. At that moment raft may be blocked in a send, waiting for a slot that only reading a response frees.
// Without the close it would wait for ever, go on with heartbeats of an old term, and never shut down.
type pipeline struct {
	raft.AppendPipeline
	record    func(*raft.AppendEntriesRequest) error // takes each acknowledged request; an error hides it from raft
	believes  func(term uint64) error                // refuses an implausible term
	cancel    func()                                 // makes record return, if it waits
	responses chan raft.AppendFuture                 // validated, for raft
	ended     chan struct{}                          // closed by Close
	onClose   func()                                 // called by Close; may be nil
	once      sync.Once
	relay     sync.WaitGroup // waits for passOn
}

func newPipeline(inner raft.AppendPipeline, record func(*raft.AppendEntriesRequest) error) *pipeline {
	return &pipeline{
		AppendPipeline: inner, record: record, believes: func(uint64) error { return nil }, cancel: func() {},
		responses: make(chan raft.AppendFuture), ended: make(chan struct{}),
	}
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
			// resp.Error is ignored on purpose. Raft ignores it too, and counts a success even in a response that
			// was cut off, so such a response must be validated like any other.
			good := response.Success && response.Term <= request.Term
			if p.believes(response.Term) != nil || // an implausible term
				(good && p.record(request) != nil) { // an acknowledgement that raft must not see
				_ = p.AppendPipeline.Close() // raft notices when it sends the next request
				return
			}
			select {
			case p.responses <- resp:
			case <-p.ended:
				return
			}
			if !response.Success || response.Term > request.Term { // raft reads no further response after this one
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
	if p.onClose != nil {
		p.onClose()
	}
	return err
}
