//go:build linux

package faults

import (
	"bytes"
	"encoding/binary"
	"net"
	"os"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// Capture watches the links of all nodes (Namespaces) while during runs. It returns how many packets
// had the text, and the bytes of all.
func (b *Bed) Capture(text string, during func()) (packets, size int64) {
	b.t.Helper()
	var found, seen atomic.Int64
	var readers sync.WaitGroup
	defer readers.Wait()
	for _, n := range b.nodes {
		wire := b.tap(b.linked(n.id).netns)
		defer wire.Close() // only read from
		readers.Go(func() {
			packet := make([]byte, 128<<10)
			for {
				length, err := wire.Read(packet)
				if err != nil {
					return // it was closed
				}
				seen.Add(int64(length))
				if bytes.Contains(packet[:length], []byte(text)) {
					found.Add(1)
				}
			}
		})
	}
	during()
	return found.Load(), seen.Load()
}

// tap opens a socket that gets all packets of one device, in both directions.
func (b *Bed) tap(name string) *os.File {
	b.t.Helper()
	must := func(err error) {
		if b.t.Helper(); err != nil {
			b.t.Fatalf("capture on %s: %v", name, err)
		}
	}
	device, err := net.InterfaceByName(name)
	must(err)
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0) // it gets nothing until it is bound
	must(err)
	wire := os.NewFile(uintptr(fd), name)
	must(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 32<<20))
	all := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ALL))
	must(unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: device.Index}))
	return wire
}
