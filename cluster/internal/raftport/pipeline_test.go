package raftport

import (
	"errors"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// stuckPipeline has no place for what is sent until it is closed.
type stuckPipeline struct {
	consumer chan raft.AppendFuture
	closed   chan struct{}
	once     sync.Once
}

func (p *stuckPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	<-p.closed
	return nil, errors.New("closed")
}

func (p *stuckPipeline) Consumer() <-chan raft.AppendFuture { return p.consumer }

func (p *stuckPipeline) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

func countAll(*raft.AppendEntriesRequest) error { return nil }

type appendResponse struct {
	request  raft.AppendEntriesRequest
	response raft.AppendEntriesResponse
	err      error
}

func (a *appendResponse) Error() error { return a.err }

func (a *appendResponse) Start() time.Time { return time.Time{} }

func (a *appendResponse) Request() *raft.AppendEntriesRequest { return &a.request }

func (a *appendResponse) Response() *raft.AppendEntriesResponse { return &a.response }

// TestPipelineLetsGoOfTheSender: after a response that ends the reading, whoever
// is sending is not left waiting.
func TestPipelineLetsGoOfTheSender(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		for name, last := range map[string]raft.AppendEntriesResponse{
			"newer term": {Term: 3, Success: true}, "refusal": {Term: 2}, "no answer": {},
		} {
			inner := &stuckPipeline{consumer: make(chan raft.AppendFuture), closed: make(chan struct{})}
			p := newPipeline(inner, countAll).begin()
			sent := make(chan error, 1)
			go func() {
				_, err := p.AppendEntries(&raft.AppendEntriesRequest{}, nil)
				sent <- err
			}()
			for _, response := range []raft.AppendEntriesResponse{{Term: 2, Success: true}, last} {
				inner.consumer <- &appendResponse{request: raft.AppendEntriesRequest{Term: 2}, response: response}
				if got := <-p.Consumer(); got.Response().Term != response.Term {
					t.Errorf("%s: another answer was passed on", name)
				}
			}
			select {
			case err := <-sent:
				if err == nil {
					t.Errorf("%s: what was sent to a closed pipeline succeeded", name)
				}
			case <-time.After(virtual.Timeout):
				t.Fatalf("%s: the sender waits for ever", name)
			}
			if err := p.Close(); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestPipelineClosedWithAnswersLeft(t *testing.T) {
	inner := &stuckPipeline{consumer: make(chan raft.AppendFuture), closed: make(chan struct{})}
	p := newPipeline(inner, countAll).begin()
	inner.consumer <- &appendResponse{} // nobody takes it
	if err := p.Close(); err != nil {
		t.Error(err)
	}
	if err := p.Close(); err != nil {
		t.Error(err)
	}
}

// TestPipelineChecksAResponseThatBrokeOff: raft would count it if Success was read.
func TestPipelineChecksAResponseThatBrokeOff(t *testing.T) {
	inner := &stuckPipeline{consumer: make(chan raft.AppendFuture), closed: make(chan struct{})}
	p := newPipeline(inner, func(*raft.AppendEntriesRequest) error { return errors.New("not durable") }).begin()
	defer p.Close()
	inner.consumer <- &appendResponse{response: raft.AppendEntriesResponse{Success: true}, err: io.ErrUnexpectedEOF}
	select {
	case <-p.Consumer():
		t.Error("raft saw a success that was not checked")
	case <-inner.closed:
	}
}
