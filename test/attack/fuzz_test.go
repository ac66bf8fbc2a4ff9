//go:build linux

package attack

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const (
	dealers         = 6               // at a time
	batchTime       = 2 * time.Second // after which everything is looked at
	responseTimeout = 30 * time.Second
)

// TestFuzzRequests makes up requests for all routes of all daemons, with damage.
func TestFuzzRequests(t *testing.T) {
	fuzz(t, false, func(ctx context.Context, f *field, d *dealer, r *reports) {
		q := d.request(f)
		r.respond(q, f.send(ctx, q, r), d.known)
	})
}

// TestFuzzRaftPort makes up what members and strangers say on Raft ports, with
// damage. Some of it is what a member could say in a term just ahead, which makes
// the others elect; nothing else may come of it.
func TestFuzzRaftPort(t *testing.T) {
	h := newHostility()
	fuzz(t, true, func(ctx context.Context, f *field, d *dealer, r *reports) {
		to, as := f.nameNodes()[d.IntN(nameNodes)], f.nameNodes()[d.IntN(nameNodes)]
		g, err := f.as(as)
		if err != nil {
			r.fail("%v", err)
			return
		}
		if d.IntN(8) == 0 {
			g = f.stranger(g.cluster)
		}
		words := d.speech(f, g)
		r.count(1)
		greeting := d.damage(g.hello(), 12)
		h.speak(ctx, to.raft, greeting, words, 200*time.Millisecond)
	})
	t.Logf("%s", h)
}

// speech is a few messages, each damaged at one place, or a preamble that is.
func (d *dealer) speech(f *field, g guise) []byte {
	all := speeches()
	var words []byte
	for range 1 + d.IntN(3) {
		message := all[d.IntN(len(all))].of(f.scribe, g)
		for range d.IntN(4) {
			message = d.damage(message, 1)
		}
		words = append(words, message...)
	}
	return words
}

// request is one that was made up.
type request struct {
	to     daemon
	route  protocol.Route
	bytes  []byte
	proper bool // as HTTP, so that it gets a response
}

// reply is what came back.
type reply struct {
	status int
	body   []byte
}

// fuzz sends what once makes up to a cluster, in batches. After each it looks at
// the cluster. Leaders may change when elects is set.
func fuzz(t *testing.T, elects bool, once func(context.Context, *field, *dealer, *reports)) {
	faults.Duration(t)
	length := *fuzzTime
	random := dice(t)
	f := newField(t, random)
	f.elects = elects
	s := f.begin(t)
	var k known
	r := &reports{said: make(map[string]bool)}
	ended := time.Now().Add(length)
	began := time.Now()
	alarm, stop := context.WithCancel(t.Context())
	defer stop()
	s.watch.start(stop)
	for batch := uint64(0); time.Now().Before(ended) && alarm.Err() == nil && !r.failed(); batch++ {
		ctx, cancel := context.WithTimeout(alarm, batchTime)
		seed := random.Uint64()
		var group sync.WaitGroup
		for i := range uint64(dealers) {
			group.Go(func() {
				d := &dealer{rand.New(rand.NewPCG(seed, i)), &k}
				for ctx.Err() == nil {
					once(ctx, f, d, r)
				}
			})
		}
		group.Wait()
		cancel()
		f.lookAtLogs(r)
		if elects && !r.failed() {
			f.within(t, "all NameNodes know one leader", f.agrees)
		}
	}
	f.diary.mu.Lock() // honest clients are still at work
	during := since(f.diary.deeds, began, time.Now())
	f.diary.mu.Unlock()
	unusual := f.recover(s.usual)
	s.end()
	t.Logf("%d made-up inputs; %d honest calls, 99 of 100 within %s; most memory: leader %d MB, other NameNodes %d MB, DataNodes %d MB; load %s",
		r.made(), len(during), quantile(during, 0.99), s.watch.most(f.leader)>>20, s.watch.most(f.followers()...)>>20, s.watch.most(f.dataNodes()...)>>20, load(t))
	timeout := time.Duration(0)
	if elects {
		timeout = recoveryTime
	}
	f.evaluate(t, s.watch, during, timeout)
	for _, what := range unusual {
		t.Errorf("it has grown: %s", what)
	}
	r.tell(t)
	if !t.Failed() {
		f.findLeader(t)
		f.tidy(t)
		f.bed.SameState(f.bed.Client())
	}
}

// agrees tells whether all NameNodes take the same one for the leader.
func (f *field) agrees() bool {
	leaders := make(map[string]bool)
	for _, d := range f.nameNodes() {
		reply, err := askLeader(d)
		if err != nil || reply.Leader == nil {
			return false
		}
		leaders[fmt.Sprint(reply.Leader.ID, reply.Term)] = true
	}
	return len(leaders) == 1
}

// lookAtLogs looks for what no input may cause.
func (f *field) lookAtLogs(r *reports) {
	for _, d := range f.daemons {
		data, err := os.ReadFile(f.bed.Path(d.id + ".log"))
		if err != nil {
			r.fail("%v", err)
			continue
		}
		for _, sign := range []string{"panic", "fatal error: ", "request failed with an internal error", "DATA RACE"} {
			if before, _, ok := bytes.Cut(data, []byte(sign)); ok {
				r.fail("the log of %s says: %.600s", d.id, data[max(0, bytes.LastIndexByte(before, '\n')):])
			}
		}
	}
}

// tidy removes what was made up, and waits until what is left is healthy.
func (f *field) tidy(t *testing.T) {
	t.Helper()
	c := f.bed.Client()
	// Through the trash, since there may be snapshots in it.
	if err := c.Delete(t.Context(), "/fuzz", client.DeleteOptions{Recursive: true}); err != nil && dfs.CodeOf(err) != dfs.NotFound {
		t.Fatal(err)
	}
	for item, err := range c.Trash(t.Context(), "/", true) {
		if err == nil {
			err = c.EmptyTrash(t.Context(), item.ID)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	var last admin.Report
	defer func() { t.Logf("the last fsck: %+.1000v", last) }()
	virtual.Eventually(t, "the namespace is healthy", func() bool {
		var err error
		if last, err = admin.New(c).Fsck(t.Context()); err != nil {
			t.Fatal(err)
		}
		return last.Healthy
	})
}

// request makes one up.
func (d *dealer) request(f *field) request {
	to := f.daemons[d.IntN(len(f.daemons))]
	if d.IntN(2) > 0 {
		to = f.leader
	}
	routes := routesOf(dfs.RoleDataNode)
	if (to.raft != "") != (d.IntN(12) == 0) {
		routes = routesOf(dfs.RoleNameNode)
	}
	if d.IntN(10) == 0 {
		routes = routesOf("")
	}
	q := request{to: to, route: routes[d.IntN(len(routes))], proper: true}
	body := d.text(q.route)
	if q.route == protocol.PutChunk {
		body = make([]byte, d.IntN(3000))
		for i := range body {
			body[i] = byte(d.Uint32())
		}
	}
	if body == nil && d.IntN(20) == 0 {
		body = []byte(d.of("x", "{}", strings.Repeat("y", 70_000)))
	}
	method := q.route.Method
	if d.IntN(15) == 0 && q.route != protocol.GetFile { // of which DELETE is another route
		method = d.of("GET", "PUT", "POST", "HEAD", "PATCH", "OPTIONS", "TRACE", "BREW")
		if method == "POST" && byOperators[q.route] != nil {
			method = "BREW"
		}
	}
	q.proper = method != "HEAD"
	target := d.target(q.route)
	if query := d.query(q.route); query != "" {
		target += "?" + query
	}
	q.bytes = d.frame(method, target, d.header(f, q.route, body), body, &q.proper)
	return q
}

func (d *dealer) target(route protocol.Route) string {
	target := route.Pattern
	if strings.Contains(target, "{id}") {
		id := d.chunk()
		if strings.HasPrefix(target, "/uploads") {
			id = d.upload()
		}
		target = route.Path(id)
	}
	if d.IntN(30) == 0 {
		target += d.of("/", "//", "/x", "%00", "%", "/../stat", "\xff", ";a=b")
	}
	return target
}

// frame writes a request as HTTP. It is not proper when nobody can tell where it
// ends, or what it is.
func (d *dealer) frame(method, target string, lines []string, body []byte, proper *bool) []byte {
	switch n := d.IntN(20); {
	case n == 0:
		var chunked []byte
		for rest := body; len(rest) > 0; {
			piece := rest[:min(len(rest), 1+d.IntN(500))]
			chunked = append(fmt.Appendf(chunked, "%x\r\n", len(piece)), piece...)
			chunked = append(chunked, "\r\n"...)
			rest = rest[len(piece):]
		}
		body = append(chunked, "0\r\n\r\n"...)
		lines = append(lines, "Transfer-Encoding: chunked")
	case n == 1:
		*proper = false
		lines = append(lines, "Content-Length: "+d.of(fmt.Sprint(len(body)+7), fmt.Sprint(len(body)/2), "-1", "99999999999999999999", "x", "1\r\nContent-Length: 2"))
	case len(body) > 0 || method == "POST" || method == "PUT":
		lines = append(lines, fmt.Sprintf("Content-Length: %d", len(body)))
	}
	begin := head(method, target, lines...)
	for range d.IntN(3) {
		if d.IntN(10) == 0 && method != "DELETE" {
			*proper = false
			begin = d.damage(begin, 1)
		}
	}
	*proper = *proper && isRequest(append(bytes.Clone(begin), body...))
	return append(begin, body...)
}

// isRequest tells whether net/http takes all of it for one request that is not
// too long: others it refuses by itself.
func isRequest(data []byte) bool {
	reader := bufio.NewReader(bytes.NewReader(data))
	r, err := http.ReadRequest(reader)
	if err != nil || len(data) > 60_000 {
		return false
	}
	for name, values := range r.Header {
		for _, value := range values {
			if strings.ContainsFunc(name+value, func(r rune) bool { return r < ' ' || r > '~' }) {
				return false
			}
		}
	}
	_, err = io.Copy(io.Discard, r.Body)
	return err == nil && reader.Buffered() == 0
}

// send sends a request as it is. The response is nil when there is none.
func (f *field) send(ctx context.Context, q request, r *reports) *reply {
	r.count(1)
	dialer := net.Dialer{Timeout: responseTimeout}
	conn, err := dialer.DialContext(context.WithoutCancel(ctx), "tcp", q.to.addr)
	if err != nil {
		r.fail("%s: %v", q.to.id, err)
		return nil
	}
	defer conn.Close()
	timeout := responseTimeout
	if !q.proper {
		timeout = 200 * time.Millisecond // it may have to wait for more
	}
	_ = conn.SetDeadline(time.Now().Add(timeout)) // an error would be one of the write, too
	if _, err := conn.Write(q.bytes); err != nil && q.proper && len(q.bytes) < 16<<10 {
		r.fail("%s hung up on a request: %v: %.300q", q.to.id, err, q.bytes)
		return nil
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), &http.Request{Method: "GET"})
	if err != nil {
		if q.proper && len(q.bytes) < 16<<10 {
			r.fail("%s did not answer: %v: %.300q", q.to.id, err, q.bytes)
		}
		return nil
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, 4<<20))
	if err != nil && q.proper {
		r.fail("%s did not answer to the end: %v: %.300q", q.to.id, err, q.bytes)
		return nil
	}
	return &reply{response.StatusCode, body}
}

// reports collects what is wrong.
type reports struct {
	mu     sync.Mutex
	inputs int
	said   map[string]bool
	wrong  []string
	seen   [1000]int // statuses
}

func (r *reports) count(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inputs += n
}

func (r *reports) made() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.inputs
}

func (r *reports) failed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.wrong) > 0
}

func (r *reports) fail(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.wrong) < 20 {
		r.wrong = append(r.wrong, fmt.Sprintf(format, args...))
	}
}

// respond judges a response.
func (r *reports) respond(q request, a *reply, k *known) {
	if a == nil {
		return
	}
	r.status(q, a.status, a.body, q.proper)
	if a.status/100 == 2 {
		k.learn(a.body)
	}
}

func (r *reports) status(q request, status int, body []byte, proper bool) {
	r.mu.Lock()
	r.seen[status%1000]++
	r.mu.Unlock()
	if status == http.StatusInternalServerError {
		r.fail("%s answered 500 %.300s to %.600q", q.to.id, body, q.bytes)
	}
	if status < 400 || !proper || q.route == protocol.Health || q.route == protocol.Ready {
		return
	}
	var reply protocol.ErrorReply
	if err := json.Unmarshal(body, &reply); err != nil || reply.Error.Code == "" || reply.Error.Message == "" {
		r.fail("%s answered %d without the documented body: %.300q to %.600q", q.to.id, status, body, q.bytes)
	}
}

func (r *reports) tell(t *testing.T) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	var text []string
	for status, times := range r.seen {
		if times > 0 {
			text = append(text, fmt.Sprintf("%d: %d", status, times))
		}
	}
	t.Logf("answers: %s", strings.Join(text, ", "))
	for _, what := range r.wrong {
		t.Error(what)
	}
}
