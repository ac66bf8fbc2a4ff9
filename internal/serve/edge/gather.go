package edge

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/network"
)

// TLS writes each record of 16 KiB to the socket by itself. To gather is to collect several records of a long
// response, and send them in one write.

// gatherBytes is how much of a response goes out at once: seven TLS records. The kernel passes data on in segments of
// 64 KiB. Seven records nearly fill two segments, while eight, with their overhead, would need a third.
const gatherBytes = 112 << 10

// MaxGathering is how many downloads of a server may gather their TLS records at a time. Each of them holds a buffer
// for as long as its client does not read, so without a limit they could exhaust the daemon's memory.
const MaxGathering = 64

// recordBytes is the most that a TLS record carries.
const recordBytes = 16 << 10

// gatherer is the connection beneath the TLS of a listener.
type gatherer struct {
	network.Gatherer
	slots   *admission.Slots // of the listener, for Gathering
	hasRead bool             // the first Read has been made
}

// Read implements net.Conn. The first Read returns io.EOF if the client has already hung up. That skips the TLS
// handshake, which costs more CPU than most requests: an overloaded daemon would otherwise do nothing but handshakes
// for clients that have given up.
func (g *gatherer) Read(p []byte) (int, error) {
	if !g.hasRead {
		g.hasRead = true
		if hasLeft(g.TCPConn) {
			return 0, io.EOF
		}
	}
	return g.TCPConn.Read(p)
}

// Gather announces that n bytes are about to be written to conn, so that their TLS records are collected and sent
// together. It returns how many bytes the announcement covers: n, but at most gatherBytes. The caller must write that
// many without a pause, so that one deadline covers them. A caller that stops early calls Gather with 0, and the next
// write or Close sends what was collected. Unless conn is a TLS connection from Listen, Gather only returns n.
func Gather(conn net.Conn, n int64) int64 {
	if g := gathererOf(conn); g != nil {
		n = min(n, gatherBytes)
		g.Due.Store(n)
	}
	return n
}

func gathererOf(conn net.Conn) *gatherer {
	secured, ok := conn.(*tls.Conn)
	if !ok {
		return nil
	}
	g, _ := secured.NetConn().(*gatherer)
	return g
}

// Gathering returns a writer for the response to r that calls Gather for each long Write. While MaxGathering other
// writes are gathering, a Write goes out record by record. The server must use admission.Connections, through which
// Gathering finds the request's connection.
func Gathering(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
	conn := admission.ConnectionOf(r.Context()).Conn()
	g := gathererOf(conn)
	if g == nil {
		return w
	}
	return &gatheringWriter{ResponseWriter: w, conn: conn, slots: g.slots, address: admission.Address(r.RemoteAddr)}
}

type gatheringWriter struct {
	http.ResponseWriter
	conn    net.Conn
	slots   *admission.Slots
	address string
}

// Write implements http.ResponseWriter.
func (w *gatheringWriter) Write(p []byte) (written int, err error) {
	if len(p) <= recordBytes {
		return w.ResponseWriter.Write(p)
	}
	if w.slots.Take(w.address) != nil { // no slot is free for this client
		return w.ResponseWriter.Write(p)
	}
	defer w.slots.Give(w.address)
	defer Gather(w.conn, 0) // withdraws the announcement, in case a write stops early
	for written < len(p) && err == nil {
		var n int
		due := Gather(w.conn, int64(len(p)-written))
		n, err = w.ResponseWriter.Write(p[written:][:due])
		written += n
	}
	return written, err
}

// Unwrap lets http.ResponseController reach the connection.
func (w *gatheringWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
