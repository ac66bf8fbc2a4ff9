package admission

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// door is a server with bounded connections. What is asked for at /busy is served until
// release is closed.
type door struct {
	*Connections
	address string
	busy    atomic.Int64
	release chan struct{}
	from    atomic.Pointer[string] // what connections seem to come from
}

// disguised is a connection that seems to come from elsewhere.
type disguised struct {
	net.Conn
	from string
}

type remote string

func (r remote) Network() string { return "tcp" }
func (r remote) String() string  { return string(r) }

func (d *disguised) RemoteAddr() net.Addr { return remote(d.from + ":1") }

type disguise struct {
	net.Listener
	door *door
}

func (d *disguise) Accept() (net.Conn, error) {
	conn, err := d.Listener.Accept()
	if err == nil {
		conn = &disguised{conn, *d.door.from.Load()}
	}
	return conn, err
}

func newDoor(t *testing.T, most int) *door {
	t.Helper()
	d := &door{Connections: NewConnections(most), release: make(chan struct{})}
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/busy" {
			ConnectionOf(r.Context()).Busy()
			ConnectionOf(r.Context()).Busy() // a second time changes nothing
			d.busy.Add(1)
			<-d.release
		}
		io.WriteString(w, "ok")
	})
	server := &httptest.Server{Listener: d.Listen(&disguise{port.Listen(t), d}), Config: &http.Server{Handler: handler}}
	d.Watch(server.Config)
	server.Start()
	d.address = server.Listener.Addr().String()
	t.Cleanup(func() {
		close(d.release)
		server.Close()
	})
	return d
}

// dial opens a connection that seems to come from an address, and waits until it counts.
func (d *door) dial(t *testing.T, from string) net.Conn {
	t.Helper()
	d.from.Store(&from)
	count := func() uint64 {
		d.mu.Lock()
		defer d.mu.Unlock()
		return uint64(len(d.all)) + d.evicted + d.refused
	}
	before := count()
	conn := port.Dial(t, d.address)
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		t.Fatal(err)
	}
	virtual.Eventually(t, "the connection counts", func() bool { return count() > before })
	return conn
}

// get asks for something, and returns whether it was answered.
func get(conn net.Conn, path string) bool {
	fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: x\r\n\r\n", path)
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	return err == nil && response.StatusCode == http.StatusOK
}

// closed waits until the other side closes the connection.
func closed(conn net.Conn) bool {
	_, err := conn.Read(make([]byte, 1))
	return err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
}

func (d *door) quietOf(address string) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	if of := d.origins[address]; of != nil {
		return of.quiet
	}
	return 0
}

// TestQuietConnectionsMakeRoom: the oldest of the address with the most of them goes
// first, whether it has said nothing, half a header, or was answered.
func TestQuietConnectionsMakeRoom(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		d := newDoor(t, 5)
		honest := d.dial(t, "b")
		if !get(honest, "/") {
			t.Fatal("no answer")
		}
		silent, half, idle := d.dial(t, "a"), d.dial(t, "a"), d.dial(t, "a")
		d.dial(t, "a")
		fmt.Fprint(half, "GET / HT")
		if !get(idle, "/") {
			t.Fatal("no answer")
		}
		for i, goes := range []net.Conn{silent, half} {
			d.dial(t, fmt.Sprint("c", i))
			if !closed(goes) || d.Evicted() != uint64(i+1) {
				t.Errorf("connection %d of the address stays; %d were closed", i, d.Evicted())
			}
		}
		if !get(idle, "/") {
			t.Error("the newest of the address was closed, too")
		}
		if !get(honest, "/") {
			t.Error("the connection of who has but one was closed")
		}
		if d.Open() != 5 {
			t.Errorf("%d connections", d.Open())
		}
	})
}

// TestBusyConnectionsStay, and new ones are closed when there is no other.
func TestBusyConnectionsStay(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		d := newDoor(t, 2)
		first, second := d.dial(t, "a"), d.dial(t, "a")
		responded := make(chan bool, 2)
		for _, conn := range []net.Conn{first, second} {
			go func() { responded <- get(conn, "/busy") }()
		}
		virtual.Eventually(t, "both are served", func() bool { return d.busy.Load() == 2 })
		third := d.dial(t, "b")
		if !closed(third) || d.Refused() != 1 || d.Evicted() != 0 {
			t.Errorf("the third: %d refused, %d closed", d.Refused(), d.Evicted())
		}
		d.release <- struct{}{}
		d.release <- struct{}{}
		for range 2 {
			if !<-responded {
				t.Error("a call that was being served was not answered")
			}
		}
		virtual.Eventually(t, "both are quiet again", func() bool { return d.quietOf("a") == 2 })
		fourth := d.dial(t, "b")
		if !get(fourth, "/") {
			t.Error("no room was made by quiet ones")
		}
		first.Close()
		second.Close()
		fourth.Close()
		virtual.Eventually(t, "all are forgotten", func() bool {
			d.mu.Lock()
			defer d.mu.Unlock()
			return len(d.all) == 0 && len(d.origins) == 0
		})
	})
}

// TestManyConnectionsAreABurst: what they took is given back when they are gone.
func TestManyConnectionsAreABurst(t *testing.T) {
	c := NewConnections(64)
	var all []net.Conn
	for range 9 {
		ours, theirs := net.Pipe()
		defer theirs.Close()
		defer ours.Close()
		c.add(ours)
		all = append(all, ours)
	}
	for i, conn := range all {
		if len(c.eased) != 0 && len(all)-i > 3 {
			t.Errorf("with %d of %d connections it is over", len(all)-i, len(all))
		}
		c.remove(conn)
	}
	if len(c.eased) != 1 {
		t.Error("it is not over when all are gone")
	}
}

// TestFilesAreLeftForOtherThings: the bound follows what the process may open.
func TestFilesAreLeftForOtherThings(t *testing.T) {
	var was syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &was); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &was); err != nil {
			t.Error(err)
		}
	}()
	c := NewConnections(1 << 20)
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 300, Max: was.Max}); err != nil {
		t.Fatal(err)
	}
	if got := c.limit(); got != 150 {
		t.Errorf("%d connections with 300 files", got)
	}
	if got := NewConnections(100).limit(); got != 100 {
		t.Errorf("%d connections of 100 with 300 files", got)
	}
}

// TestNoFilesLeft: when there is no file for a new connection, a quiet one goes.
func TestNoFilesLeft(t *testing.T) {
	c := NewConnections(10)
	ours, theirs := net.Pipe()
	defer theirs.Close()
	c.add(ours)
	if _, err := c.Listen(full{}).Accept(); err == nil || c.Evicted() != 1 || c.Open() != 0 {
		t.Errorf("%v, %d closed, %d left", err, c.Evicted(), c.Open())
	}
	if _, err := theirs.Read(make([]byte, 1)); err != io.EOF { // at once: pipes know
		t.Error(err)
	}
}

// full is a listener of a process that has no file left.
type full struct{ net.Listener }

func (full) Accept() (net.Conn, error) { return nil, syscall.EMFILE }

func BenchmarkConnection(b *testing.B) {
	c := NewConnections(10)
	ours, theirs := net.Pipe()
	defer theirs.Close()
	defer ours.Close()
	connection := c.add(ours)
	b.ReportAllocs()
	for b.Loop() {
		connection.Busy()
		c.markIdle(ours)
	}
}
