package leader_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.uber.org/goleak"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	clusterA = "0123456789abcdef0123456789abcdef"
	clusterB = "fedcba9876543210fedcba9876543210"
)

// nameNode is a fake one: it answers as its handler says and notes what it was
// asked.
type nameNode struct {
	*httptest.Server
	cluster string

	mu       sync.Mutex
	handler  http.HandlerFunc // guarded by mu
	requests []*http.Request  // guarded by mu
}

func newNameNode(t *testing.T, handler http.HandlerFunc) *nameNode {
	n := &nameNode{handler: handler, cluster: clusterA}
	n.Server = memnet.For(t).Host("nn").Serve(t, n)
	t.Cleanup(n.CloseClientConnections)
	return n
}

func (n *nameNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.mu.Lock()
	n.requests = append(n.requests, r)
	handler := n.handler
	n.mu.Unlock()
	if n.cluster != "" {
		w.Header().Set(protocol.HeaderClusterID, n.cluster)
	}
	w.Header().Set(protocol.HeaderNodeID, "nn1")
	w.Header().Set(protocol.HeaderAppliedIndex, "7")
	handler(w, r)
}

func (n *nameNode) set(handler http.HandlerFunc) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.handler = handler
}

func (n *nameNode) asked() []*http.Request {
	n.mu.Lock()
	defer n.mu.Unlock()
	return append([]*http.Request(nil), n.requests...)
}

// newStranger is a server that does not say that it is a NameNode.
func newStranger(t *testing.T, handler http.HandlerFunc) *httptest.Server {
	return memnet.For(t).Host("stranger").Serve(t, handler)
}

func respond(w http.ResponseWriter, _ *http.Request) {
	protocol.WriteJSON(w, http.StatusOK, protocol.PathReply{Path: "/done"})
}

func refuse(code dfs.Code, message string, headers ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		for i := 0; i < len(headers); i += 2 {
			w.Header().Set(headers[i], headers[i+1])
		}
		protocol.WriteError(w, dfs.Errorf(code, "%s", message))
	}
}

// pointTo follows n, and says so when it is asked for the group.
func pointTo(n *nameNode) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == protocol.GetLeader.Pattern {
			protocol.WriteJSON(w, http.StatusOK, protocol.LeaderReply{ClusterID: clusterA, NodeID: "nn1", Leader: &protocol.Target{ID: "nn9", URL: n.URL}})
			return
		}
		w.Header().Set(protocol.HeaderLeader, n.URL)
		w.Header().Set("Location", n.URL+r.URL.RequestURI())
		protocol.WriteError(w, dfs.Errorf(dfs.NotLeader, "not the leader"))
	}
}

var noLeader = refuse(dfs.NotLeader, "there is no leader", "Retry-After", "1")

// unprobed keeps probes from a handler that counts on its requests.
func unprobed(handler http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == protocol.GetLeader.Pattern {
			noLeader(w, r)
			return
		}
		handler(w, r)
	}
}

// silence reads the request and never answers.
func silence(_ http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body) // net/http notices that the caller left only after this
	<-r.Context().Done()
}

// inTurn answers the first request with the first handler and so on; the last
// one stays.
func inTurn(handlers ...http.HandlerFunc) http.HandlerFunc {
	var mu sync.Mutex
	return func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		handler := handlers[0]
		if len(handlers) > 1 {
			handlers = handlers[1:]
		}
		mu.Unlock()
		handler(w, r)
	}
}

func newCaller(t *testing.T, urls ...string) *leader.Caller {
	return callerWith(t, leader.Config{Endpoints: urls})
}

func callerWith(t *testing.T, config leader.Config) *leader.Caller {
	config.Network = memnet.For(t).Host("client")
	c, err := leader.New(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// givenUpAfter returns a caller, and a context that ends when so many of its
// tries have failed.
func givenUpAfter(t *testing.T, tries int64, urls ...string) (context.Context, *leader.Caller) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	var failed atomic.Int64
	log := hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, Output: writerFunc(func(line string) {
		if strings.Contains(line, "trying on") && failed.Add(1) == tries {
			cancel()
		}
	})})
	return ctx, callerWith(t, leader.Config{Endpoints: urls, Logger: log})
}

type writerFunc func(line string)

func (f writerFunc) Write(p []byte) (int, error) {
	f(string(p))
	return len(p), nil
}

func deadURL(t *testing.T) string { return "http://" + memnet.For(t).Addr() }

func within(t *testing.T, limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}

func mkdir(ctx context.Context, c *leader.Caller) error {
	var reply protocol.PathReply
	err := c.Do(ctx, protocol.Mkdir, leader.Request{Body: protocol.MkdirRequest{Path: "/done"}, Out: &reply})
	if err == nil && reply.Path != "/done" {
		return errors.New("the answer did not arrive")
	}
	return err
}

// stat is a read: however it ends, nothing can have happened.
func stat(ctx context.Context, c *leader.Caller) error {
	return c.Do(ctx, protocol.Stat, leader.Request{})
}

func wantCode(t *testing.T, err error, code dfs.Code, words ...string) {
	t.Helper()
	if dfs.CodeOf(err) != code {
		t.Fatalf("got %q (%v), want code %q", dfs.CodeOf(err), err, code)
	}
	for _, word := range words {
		if !strings.Contains(err.Error(), word) {
			t.Errorf("%q does not say %q", err, word)
		}
	}
}

func TestNewRefusesBadEndpoints(t *testing.T) {
	for _, list := range [][]string{nil, {""}, {"localhost:8000"}, {"http://a:1/x"}, {"http://a:8000", "ftp://b:1"}} {
		if _, err := leader.New(leader.Config{Endpoints: list}); dfs.CodeOf(err) != dfs.Invalid {
			t.Errorf("%q: got %v, want it refused", list, err)
		}
	}
	c := newCaller(t, "http://a:8000", "http://a:8000/", "http://b:8000")
	if got := c.Endpoints(); len(got) != 2 {
		t.Errorf("duplicates stay: %q", got)
	}
}

func TestFailover(t *testing.T) {
	var leads *nameNode
	for name, first := range map[string]func(*testing.T) string{
		"connection refused": deadURL,
		"black hole":         func(t *testing.T) string { return newNameNode(t, silence).URL },
		"points to the leader": func(t *testing.T) string {
			return newNameNode(t, func(w http.ResponseWriter, r *http.Request) { pointTo(leads)(w, r) }).URL
		},
		"has no leader": func(t *testing.T) string { return newNameNode(t, noLeader).URL },
		"unknown outcome": func(t *testing.T) string {
			return newNameNode(t, refuse(dfs.UnknownOutcome, "lost leadership", "Retry-After", "1")).URL
		},
		"time-out": func(t *testing.T) string { return newNameNode(t, refuse(dfs.Timeout, "too slow")).URL },
		"not ready": func(t *testing.T) string {
			return newNameNode(t, refuse(dfs.Unavailable, "wait", "Retry-After", "1")).URL
		},
		"proxy without a backend": func(t *testing.T) string {
			return newStranger(t, func(w http.ResponseWriter, _ *http.Request) {
				http.Error(w, "<html>Bad Gateway</html>", http.StatusBadGateway)
			}).URL
		},
		"hangs up": func(t *testing.T) string {
			return newNameNode(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }).URL
		},
		"answer cut off": func(t *testing.T) string {
			return newNameNode(t, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Length", "100")
				_, _ = w.Write([]byte(`{"path":"/do`))
			}).URL
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				leads = newNameNode(t, respond)
				urls := []string{first(t), leads.URL}
				c := newCaller(t, urls...)
				if err := mkdir(t.Context(), c); err != nil {
					t.Fatal(err)
				}
				if err := mkdir(t.Context(), c); err != nil {
					t.Fatal(err)
				}
				if n := len(leads.tries(protocol.Mkdir)); n != 2 {
					t.Errorf("the leader was asked %d times, want 2", n)
				}
			})
		})
	}
}

func TestLastLeaderIsAskedFirst(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		leads := newNameNode(t, respond)
		follows := newNameNode(t, pointTo(leads))
		c := newCaller(t, follows.URL, leads.URL)
		for range 5 {
			if err := mkdir(t.Context(), c); err != nil {
				t.Fatal(err)
			}
		}
		if n := len(follows.asked()); n != 1 {
			t.Errorf("the follower was asked %d times, want once", n)
		}
	})
}

func TestHintsBeyondTheConfigured(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		leads := newNameNode(t, respond)
		follows := newNameNode(t, pointTo(leads))
		c := newCaller(t, follows.URL)
		if err := mkdir(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		follows.Close()
		if err := mkdir(t.Context(), c); err != nil {
			t.Fatal("the learnt leader is forgotten:", err)
		}
	})
}

// Whoever gets a call gets all that goes with it: a hint to somebody whom nobody
// has named before leads nowhere unless the group knows him.
func TestHintsToNobodyKnown(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		other := newNameNode(t, respond)
		elsewhere := newNameNode(t, noLeader)
		hint := pointTo(other)
		for name, handler := range map[string]http.HandlerFunc{
			"the group is another": func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == protocol.GetLeader.Pattern {
					pointTo(elsewhere)(w, r)
					return
				}
				hint(w, r)
			},
			"the group is not told": func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == protocol.GetLeader.Pattern {
					w.Header().Set(protocol.HeaderLeader, other.URL)
					protocol.WriteError(w, dfs.Errorf(dfs.NotLeader, "not the leader"))
					return
				}
				hint(w, r)
			},
		} {
			ctx, c := givenUpAfter(t, 3, newNameNode(t, handler).URL)
			wantCode(t, mkdir(ctx, c), dfs.Unavailable)
			if n := len(other.asked()); n != 0 {
				t.Errorf("%s: asked %d times", name, n)
			}
		}
		// What is no NameNode points to nobody new, but may point to one of those known.
		stranger := newStranger(t, http.RedirectHandler(other.URL+"/mkdir", http.StatusTemporaryRedirect).ServeHTTP)
		ctx, c := givenUpAfter(t, 3, stranger.URL)
		wantCode(t, mkdir(ctx, c), dfs.Unavailable)
		if n := len(other.asked()); n != 0 {
			t.Errorf("by a stranger: asked %d times", n)
		}
		if err := mkdir(t.Context(), newCaller(t, stranger.URL, other.URL)); err != nil {
			t.Error(err)
		}
	})
}

func TestMembersAreLearnt(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		third := newNameNode(t, respond)
		second := newNameNode(t, respond)
		first := newNameNode(t, func(w http.ResponseWriter, _ *http.Request) {
			protocol.WriteJSON(w, http.StatusOK, protocol.LeaderReply{
				NodeID:  "nn1",
				Leader:  &protocol.Target{ID: "nn1"},
				Members: []protocol.Member{{ID: "nn2", URL: second.URL}, {ID: "nn3", URL: third.URL}, {ID: "nn4", URL: "gopher://x"}},
			})
		})
		c := newCaller(t, first.URL)
		if _, err := c.Leader(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := c.Endpoints(); len(got) != 3 {
			t.Fatalf("endpoints: %q", got)
		}
		first.Close()
		second.Close()
		if err := mkdir(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	})
}

// Two that point at each other must not keep a call from the third, nor spin.
func TestHintLoop(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		a := newNameNode(t, nil)
		b := newNameNode(t, pointTo(a))
		a.set(pointTo(b))
		leads := newNameNode(t, respond)
		if err := mkdir(t.Context(), newCaller(t, a.URL, b.URL, leads.URL)); err != nil {
			t.Fatal(err)
		}
		if n := len(a.asked()) + len(b.asked()); n != 2 {
			t.Errorf("the two were asked %d times, want once each", n)
		}
		const rounds = 8
		ctx, c := givenUpAfter(t, 2*rounds, a.URL, b.URL)
		before, began := len(a.asked()), time.Now()
		wantCode(t, stat(ctx, c), dfs.Unavailable, a.URL, b.URL)
		if n := len(a.asked()) - before; n != rounds {
			t.Errorf("asked %d times in %d rounds", n, rounds)
		}
		if took := time.Since(began); took < 400*time.Millisecond { // the least that the pauses add up to is 412.5 ms
			t.Errorf("%d rounds in %s: the back-off is gone", rounds, took)
		}
	})
}

func TestHintsAreNotAPath(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		bad := newNameNode(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(protocol.HeaderLeader, "file:///etc/passwd")
			w.Header().Set("Location", "javascript:alert(1)")
			protocol.WriteError(w, dfs.Errorf(dfs.NotLeader, "not the leader"))
		})
		ctx, c := givenUpAfter(t, 2, bad.URL)
		wantCode(t, stat(ctx, c), dfs.Unavailable, bad.URL)
		if got := c.Endpoints(); len(got) != 1 {
			t.Errorf("endpoints: %q", got)
		}
	})
}

func TestRequestIDStaysTheSame(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := newNameNode(t, unprobed(inTurn(
			func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
			refuse(dfs.UnknownOutcome, "lost leadership", "Retry-After", "1"), silence, noLeader, respond)))
		c := newCaller(t, n.URL)
		if err := mkdir(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		requests := n.tries(protocol.Mkdir)
		first := requests[0].Header.Get(protocol.HeaderRequestID)
		if _, err := dfs.ParseRequestID(first); err != nil {
			t.Fatal(err)
		}
		if len(requests) != 5 {
			t.Errorf("%d tries, want 5", len(requests))
		}
		age := -1
		for i, r := range requests {
			if got := r.Header.Get(protocol.HeaderRequestID); got != first {
				t.Errorf("request ID %q, first %q", got, first)
			}
			text := r.Header.Get(protocol.HeaderRequestAge)
			older, err := strconv.Atoi(text)
			if i == 0 && text != "" || i > 0 && (err != nil || older <= age) {
				t.Errorf("try %d is of age %q, after %d", i, text, age)
			}
			age = older
		}
		if err := mkdir(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		requests = n.tries(protocol.Mkdir)
		if got := requests[len(requests)-1].Header.Get(protocol.HeaderRequestAge); got != "" {
			t.Errorf("the first try of another call is of age %q", got)
		}
		if got := requests[len(requests)-1].Header.Get(protocol.HeaderRequestID); got == first {
			t.Error("another call has the same request ID")
		}
	})
}

// A NameNode that has forgotten what became of an earlier try is believed.
func TestForgotten(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := newNameNode(t, inTurn(
			func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
			refuse(dfs.UnknownOutcome, "it is not known any more"), respond))
		wantCode(t, mkdir(t.Context(), newCaller(t, n.URL)), dfs.UnknownOutcome, "it is not known any more")
		if got := len(n.asked()); got != 2 {
			t.Errorf("%d tries", got)
		}
	})
}

func TestRequestIDOfTheCaller(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := newNameNode(t, respond)
		c := newCaller(t, n.URL)
		ctx := t.Context()
		if err := c.Do(ctx, protocol.Mkdir, leader.Request{Body: protocol.MkdirRequest{}, RequestID: "mine"}); err != nil {
			t.Fatal(err)
		}
		if err := c.Do(ctx, protocol.Stat, leader.Request{Query: url.Values{"path": {"/a b"}}}); err != nil {
			t.Fatal(err)
		}
		requests := n.asked()
		if got := requests[0].Header.Get(protocol.HeaderRequestID); got != "mine" {
			t.Errorf("request ID %q", got)
		}
		if got := requests[1].Header.Get(protocol.HeaderRequestID); got != "" {
			t.Errorf("a read has the request ID %q", got)
		}
		if got := requests[1].URL.Query().Get("path"); got != "/a b" {
			t.Errorf("path %q", got)
		}
	})
}

func TestFinalRefusals(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		for _, code := range []dfs.Code{dfs.Invalid, dfs.NotFound, dfs.Exists, dfs.Conflict, dfs.NoSpace, dfs.Internal, dfs.TooLarge, dfs.Unavailable, dfs.OverLimit, dfs.WrongCluster} {
			first := newNameNode(t, refuse(code, "the very sentence"))
			second := newNameNode(t, respond)
			err := mkdir(t.Context(), newCaller(t, first.URL, second.URL))
			wantCode(t, err, code, "the very sentence")
			if len(first.asked()) != 1 || len(second.asked()) != 0 {
				t.Errorf("%s was tried again", code)
			}
		}
	})
}

// What a server says that is no NameNode is not believed: neither that a thing
// is not there, nor that a deed is done. The NameNodes that there are decide.
func TestStrangers(t *testing.T) {
	asDataNode := func(handler http.HandlerFunc) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set(protocol.HeaderNodeID, "dn1")
			w.Header().Set(protocol.HeaderClusterID, clusterA)
			handler(w, r)
		}
	}
	for name, handler := range map[string]http.HandlerFunc{
		"404":                    http.NotFound,
		"404 like ours":          refuse(dfs.NotFound, "nothing here"),
		"404 of a DataNode":      asDataNode(refuse(dfs.NotFound, "a DataNode has no such thing")),
		"405 of a DataNode":      asDataNode(refuse(dfs.MethodNotAllowed, "no")),
		"200 of a web server":    func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("<html>hello</html>")) },
		"200 with JSON":          func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("{}")) },
		"302 to somewhere":       http.RedirectHandler("/login", http.StatusFound).ServeHTTP,
		"500 with an empty body": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) },
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				stranger := newStranger(t, handler)
				n := newNameNode(t, respond)
				if err := mkdir(t.Context(), newCaller(t, stranger.URL, n.URL)); err != nil || len(n.asked()) != 1 {
					t.Errorf("with a NameNode behind it: %v", err)
				}
				ctx, c := givenUpAfter(t, 2, stranger.URL) // what may be a proxy is asked again
				wantCode(t, stat(ctx, c), dfs.Unavailable, stranger.URL+" is not a NameNode", "check the addresses of the NameNodes")
				err := c.DoAt(t.Context(), stranger.URL, protocol.Stat, leader.Request{})
				wantCode(t, err, dfs.Unavailable, "is not a NameNode")
			})
		})
	}
}

// A NameNode that waits to be let in does not know the cluster yet; its word
// counts all the same.
func TestJoinerIsBelieved(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := newNameNode(t, refuse(dfs.Conflict, "not let in yet"))
		n.cluster = ""
		wantCode(t, mkdir(t.Context(), newCaller(t, n.URL)), dfs.Conflict, "not let in yet")
	})
}

func TestSettingIsNamed(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		stranger := newStranger(t, http.NotFound)
		c := callerWith(t, leader.Config{Endpoints: []string{stranger.URL}, Setting: "-namenode"})
		err := stat(t.Context(), c)
		wantCode(t, err, dfs.Unavailable, "check -namenode")
		if strings.Contains(err.Error(), "--") {
			t.Errorf("%v names the flag of another program", err)
		}
	})
}

// A call that takes long says why, once; one that does not says nothing.
func TestNotice(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		dead := deadURL(t)
		notices := make(chan string, 10)
		c := callerWith(t, leader.Config{Endpoints: []string{dead}, Notice: func(reason string) { notices <- reason }})
		wantCode(t, stat(within(t, 1900*time.Millisecond), c), dfs.Unavailable)
		if len(notices) > 0 {
			t.Errorf("too early: %q", <-notices)
		}
		wantCode(t, stat(within(t, 10*time.Second), c), dfs.Unavailable)
		if count, first := len(notices), <-notices; count != 1 || first != dead+": connection refused" {
			t.Errorf("%d notices, first %q", count, first)
		}
	})
}

func TestAGivenUpCallHasAReason(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		busy := newNameNode(t, refuse(dfs.OverLimit, "later", "Retry-After", "1")).URL
		electing := newNameNode(t, noLeader).URL
		for _, c := range []struct {
			endpoints []string
			want      dfs.Reason
		}{
			{[]string{deadURL(t), deadURL(t)}, dfs.NoNameNode},
			{[]string{deadURL(t), electing}, ""},
			{[]string{deadURL(t), busy}, dfs.Throttled},
		} {
			notices := make(chan string, 1)
			caller := callerWith(t, leader.Config{Endpoints: c.endpoints, NoNameNodeAdvice: "log in", Notice: func(reason string) { notices <- reason }})
			err := stat(within(t, 10*time.Second), caller)
			wantCode(t, err, dfs.Unavailable)
			if notice := <-notices; dfs.ReasonOf(err) != c.want || strings.HasSuffix(notice, "; log in") != (c.want == dfs.NoNameNode) {
				t.Errorf("%v has the reason %q and the notice %q; want %q", err, dfs.ReasonOf(err), notice, c.want)
			}
		}
	})
}

func TestSchemeIsMissing(t *testing.T) {
	_, err := leader.New(leader.Config{Endpoints: []string{"localhost:8000"}})
	wantCode(t, err, dfs.Invalid, "http:// is missing", "http://localhost:8000")
}

func TestUnknownOutcome(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		lost := newNameNode(t, unprobed(inTurn(silence, noLeader)))
		wantCode(t, mkdir(within(t, 5*time.Second), newCaller(t, lost.URL)), dfs.UnknownOutcome, "may have happened", lost.URL)

		// What a NameNode said last says more than that the time was over then.
		c := newCaller(t, newNameNode(t, inTurn(refuse(dfs.UnknownOutcome, "lost", "Retry-After", "1"), silence)).URL)
		wantCode(t, mkdir(within(t, time.Second), c), dfs.UnknownOutcome, "lost")

		wantCode(t, stat(within(t, 5*time.Second), newCaller(t, newNameNode(t, silence).URL)), dfs.Unavailable) // a read has no result

		c = newCaller(t, deadURL(t))
		wantCode(t, mkdir(within(t, time.Second), c), dfs.Unavailable, "connection refused") // never left

		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		err := stat(ctx, c)
		if !errors.Is(err, context.Canceled) {
			t.Errorf("cancelled: %v", err)
		}
	})
}

// A call that is not to be refused for ever ends with the leader's sentence,
// but not at once, nor while an earlier try may have been carried out.
func TestPatience(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const timeout = 300 * time.Millisecond
		rejection := refuse(dfs.Unavailable, "too few replicas", "Retry-After", "1")
		n := newNameNode(t, rejection)
		follower := newNameNode(t, refuse(dfs.NotLeader, "elsewhere", protocol.HeaderLeader, n.URL))
		request := leader.Request{Body: protocol.MkdirRequest{}, UnavailableTimeout: timeout}
		err := newCaller(t, n.URL, follower.URL).Do(t.Context(), protocol.Mkdir, request)
		if dfs.CodeOf(err) != dfs.Unavailable || err.Error() != "too few replicas" {
			t.Errorf("got %v", err)
		}

		n.set(inTurn(rejection, respond))
		request.UnavailableTimeout = time.Minute
		if err := newCaller(t, n.URL, follower.URL).Do(t.Context(), protocol.Mkdir, request); err != nil {
			t.Errorf("refused once: %v", err)
		}

		// The call goes on for longer than the timeout: it is given up only then.
		n.set(inTurn(refuse(dfs.UnknownOutcome, "lost", "Retry-After", "1"), rejection))
		request.UnavailableTimeout = timeout
		if err := newCaller(t, n.URL).Do(within(t, 10*timeout), protocol.Mkdir, request); dfs.CodeOf(err) != dfs.UnknownOutcome {
			t.Errorf("after a lost answer: %v", err)
		}
	})
}

func TestWrongCluster(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		a := newNameNode(t, inTurn(respond, noLeader))
		b := newNameNode(t, respond)
		b.cluster = clusterB
		c := newCaller(t, a.URL, b.URL)
		if err := mkdir(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		err := mkdir(t.Context(), c)
		wantCode(t, err, dfs.WrongCluster, a.URL, clusterA, b.URL, clusterB, "fix the addresses of the NameNodes")
		if got := a.asked()[1].Header.Get(protocol.HeaderClusterID); got != clusterA {
			t.Errorf("cluster ID sent: %q", got)
		}
		if c.ClusterID() != clusterA {
			t.Errorf("cluster ID: %q", c.ClusterID())
		}
	})
}

// A learnt address may have passed on to another cluster; that is no reason to
// fail as long as the configured ones work.
func TestWrongClusterAtALearntAddress(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		stranger := newNameNode(t, respond)
		stranger.cluster = clusterB
		n := newNameNode(t, inTurn(pointTo(stranger), pointTo(stranger), respond)) // the second says that it is one of the group
		c := newCaller(t, n.URL)
		if err := mkdir(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		if got := c.Endpoints(); len(got) != 1 {
			t.Errorf("endpoints: %q", got)
		}
	})
}

// Whoever answers a change with success has made it, however little else can be
// understood.
func TestAnswerThatIsNotJSON(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := newNameNode(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("<html>hello</html>")) })
		c := newCaller(t, n.URL)
		wantCode(t, mkdir(t.Context(), c), dfs.UnknownOutcome, n.URL, "look before you try again")
		wantCode(t, c.Do(t.Context(), protocol.Stat, leader.Request{Out: new(protocol.Entry)}), dfs.Internal, n.URL)
	})
}

// A rejection for want of room says nothing of an earlier try whose response was
// lost: it may be carried out yet. Allocations leave nothing that matters.
func TestRefusalAfterALostAnswer(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		for _, code := range []dfs.Code{dfs.NoSpace, dfs.Unavailable} {
			n := newNameNode(t, inTurn(refuse(dfs.UnknownOutcome, "lost", "Retry-After", "1"), refuse(code, "the disk is full")))
			wantCode(t, mkdir(within(t, time.Second), newCaller(t, n.URL)), dfs.UnknownOutcome, "the disk is full")

			n.set(inTurn(refuse(dfs.UnknownOutcome, "lost", "Retry-After", "1"), refuse(code, "too few DataNodes")))
			err := newCaller(t, n.URL).Do(t.Context(), protocol.AddChunks, leader.Request{Args: []string{"u1"}})
			wantCode(t, err, code, "too few DataNodes")
		}
		n := newNameNode(t, inTurn(refuse(dfs.UnknownOutcome, "lost", "Retry-After", "1"), refuse(dfs.NoSpace, "full"), respond))
		if err := mkdir(t.Context(), newCaller(t, n.URL)); err != nil {
			t.Errorf("when there is room again: %v", err)
		}
	})
}

func TestSlowButAliveIsWaitedFor(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		slow := newNameNode(t, after(8*time.Second, respond)) // more than one try's time
		if err := mkdir(within(t, time.Minute), newCaller(t, slow.URL)); err != nil {
			t.Fatal(err)
		}
	})
}

// A second try would begin the scan again, and so never end.
func TestAScanIsWaitedForUntilTheTimeout(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		busy := newNameNode(t, unprobed(after(5*time.Minute, respond)))
		c := newCaller(t, busy.URL)
		if err := c.Do(within(t, 6*time.Minute), protocol.Fsck, leader.Request{}); err != nil {
			t.Errorf("with enough time: %v", err)
		}
		if err := c.Do(within(t, time.Minute), protocol.Fsck, leader.Request{}); err == nil || !strings.Contains(err.Error(), "a longer --timeout") {
			t.Errorf("with too little time: %v", err)
		}
	})
}

func TestDoAt(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		leads := newNameNode(t, respond)
		follows := newNameNode(t, pointTo(leads))
		c := newCaller(t, leads.URL)
		ctx := t.Context()
		if err := c.DoAt(ctx, follows.URL, protocol.TakeSnapshot, leader.Request{}); dfs.CodeOf(err) != dfs.NotLeader {
			t.Errorf("got %v, want what that one said", err)
		}
		if n := len(leads.asked()); n != 0 {
			t.Error("another NameNode was asked")
		}
		if err := c.DoAt(ctx, deadURL(t), protocol.GetLeader, leader.Request{}); dfs.CodeOf(err) != dfs.Unavailable {
			t.Errorf("dead: %v", err)
		}
		if err := c.DoAt(ctx, "nonsense", protocol.GetLeader, leader.Request{}); dfs.CodeOf(err) != dfs.Invalid {
			t.Errorf("nonsense: %v", err)
		}
	})
}

// What a cut answer left behind must not show in the next one.
func TestAnswersDoNotMix(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := newNameNode(t, inTurn(
			func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Length", "1000")
				_, _ = w.Write([]byte(`{"cursor":"old","entries":[{"name":"old","size":7}],`))
			},
			func(w http.ResponseWriter, _ *http.Request) {
				_, _ = w.Write([]byte(`{"entries":[{"name":"new"}]}`))
			}))
		var reply protocol.Listing
		err := newCaller(t, n.URL).Do(t.Context(), protocol.List, leader.Request{Out: &reply})
		if err != nil || len(reply.Entries) != 1 || reply.Entries[0].Name != "new" || reply.Entries[0].Size != 0 || reply.Cursor != "" {
			t.Errorf("got %+v, %v", reply, err)
		}
	})
}

func TestConcurrentCallsSurviveALeaderChange(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		a, b := newNameNode(t, respond), newNameNode(t, nil)
		b.set(pointTo(a))
		c := newCaller(t, a.URL, b.URL)
		var wg sync.WaitGroup
		for i := range 32 {
			wg.Go(func() {
				for range 20 {
					if err := mkdir(t.Context(), c); err != nil {
						t.Error(err)
					}
				}
			})
			if i == 16 {
				b.set(respond)
				a.set(pointTo(b))
			}
		}
		wg.Wait()
	})
}
