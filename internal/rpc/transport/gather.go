package transport

import (
	"context"
	"io"
	"net"
	"sync"

	"github.com/dfs-go/dfs-go/internal/network"
)

// filePiece is how many bytes of a file are encrypted and sent at a time: eight records.
const filePiece = 128 << 10

var fileBuffers = sync.Pool{New: func() any { return new([filePiece]byte) }}

// secure begins TLS on a connection.
func (t *Transport) secure(ctx context.Context, dialed net.Conn) (net.Conn, error) {
	tcp, ok := dialed.(*net.TCPConn)
	if !ok {
		return t.handshake(ctx, dialed)
	}
	under := &network.Gatherer{TCPConn: tcp}
	secured, err := t.handshake(ctx, under)
	return gathering{Conn: secured, under: under}, err
}

// gathering is a TLS connection that sends all TLS records of one Write to the socket together.
type gathering struct {
	net.Conn
	under *network.Gatherer
}

// Write implements net.Conn. It tells the Gatherer how many bytes are coming. After a failure the Gatherer may still
// hold records; they are dropped when the exchange closes the connection.
func (g gathering) Write(p []byte) (int, error) {
	g.under.Due.Store(int64(len(p)))
	return g.Conn.Write(p)
}

// ReadFrom implements io.ReaderFrom, for the files that the kernel cannot send through TLS.
func (g gathering) ReadFrom(source io.Reader) (int64, error) {
	buffer := fileBuffers.Get().(*[filePiece]byte)
	defer fileBuffers.Put(buffer)
	return io.CopyBuffer(struct{ io.Writer }{g}, source, buffer[:]) // the struct hides ReadFrom from CopyBuffer
}
