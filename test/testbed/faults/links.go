//go:build linux

package faults

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// RunOn makes a command run in the network of a node (Namespaces).
func (b *Bed) RunOn(id string, cmd *exec.Cmd) {
	b.t.Helper()
	nsenter, err := exec.LookPath("nsenter")
	if err != nil {
		b.t.Fatal(err)
	}
	cmd.Args = append([]string{"nsenter", "--net=/run/netns/" + b.linked(id).netns, "--", cmd.Path}, cmd.Args[1:]...)
	cmd.Path = nsenter
}

// Dialer returns a function that connects from the network of a node (Namespaces) to an IP address.
func (b *Bed) Dialer(id string) func(ctx context.Context, network, address string) (net.Conn, error) {
	b.t.Helper()
	namespace, err := os.Open("/run/netns/" + b.linked(id).netns)
	if err != nil {
		b.t.Fatal(err)
	}
	home, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { _, _ = namespace.Close(), home.Close() }) // only read from
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread() // the end of a thread would kill the nodes that it has started
		if err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err != nil {
			return nil, err
		}
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if stuck := unix.Setns(int(home.Fd()), unix.CLONE_NEWNET); stuck != nil {
			b.t.Errorf("a thread cannot leave the network of %s: %v", id, stuck)
		}
		return conn, err
	}
}

// Shape is Limit for a fast link, which buffers packets for no longer than queue.
func (b *Bed) Shape(id string, bits int, queue time.Duration) {
	b.t.Helper()
	burst := max(128<<10, bits/2000)
	for _, where := range b.ends(id) {
		b.system("tc", append(where, "root", "tbf", "rate", fmt.Sprintf("%dbit", bits), "burst", strconv.Itoa(burst), "latency", fmt.Sprintf("%dus", queue.Microseconds()))...)
	}
}

// Traffic returns the bytes that have passed the link of a node (Namespaces).
func (b *Bed) Traffic(id string) (sent, received int64) {
	b.t.Helper()
	cmd := exec.Command("cat", "/proc/self/net/dev")
	b.RunOn(id, cmd)
	devices, err := cmd.Output()
	_, line, _ := strings.Cut(string(devices), "eth0:")
	if err == nil {
		var other int64
		_, err = fmt.Sscan(line, &received, &other, &other, &other, &other, &other, &other, &other, &sent)
	}
	if err != nil {
		b.t.Fatalf("read the traffic of %s: %v", id, err)
	}
	return sent, received
}

// Lag leads the links of all nodes (Namespaces) through this process, so it needs no netem. It returns
// a function that sets by how much a packet to a node is delayed.
func (b *Bed) Lag() (set func(time.Duration)) {
	b.t.Helper()
	var lag, none atomic.Int64
	for _, n := range b.nodes {
		link := b.linked(n.id).netns
		port, free := link+"p", link+"q" // a second link, from the bridge to this process
		b.system("ip", "link", "add", port, "type", "veth", "peer", "name", free)
		b.t.Cleanup(func() { b.undo("ip", "link", "del", port) })
		b.system("ip", "link", "set", free, "arp", "off", "up")
		b.system("ip", "link", "set", port, "master", b.stake.name(), "up")
		b.system("ip", "link", "set", link, "nomaster", "arp", "off")
		toNode, toBridge := b.packetSocket(link), b.packetSocket(free)
		var relays sync.WaitGroup
		relays.Go(func() { relayFrames(toNode, toBridge, &lag) })
		relays.Go(func() { relayFrames(toBridge, toNode, &none) })
		b.t.Cleanup(func() {
			_, _ = toNode.Close(), toBridge.Close() // that ends the relays
			relays.Wait()
		})
	}
	return func(d time.Duration) { lag.Store(int64(d)) }
}

// packetSocket receives and sends the frames of a device, with what they leave to offloading.
func (b *Bed) packetSocket(device string) *os.File {
	b.t.Helper()
	must := func(err error) {
		if err != nil {
			b.t.Fatalf("open a packet socket on %s: %v", device, err)
		}
	}
	link, err := net.InterfaceByName(device)
	must(err)
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	must(err)
	must(unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_VNET_HDR, 1))
	must(unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1))
	must(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 8<<20))
	allProtocols := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ALL))
	must(unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: allProtocols, Ifindex: link.Index}))
	return os.NewFile(uintptr(fd), device)
}

// relayFrames copies frames, in order and delayed, until from is closed.
func relayFrames(to, from *os.File, lag *atomic.Int64) {
	type frame struct {
		bytes []byte
		due   time.Time
	}
	frames := make(chan frame, 4096)
	go func() {
		defer close(frames)
		buffer := make([]byte, 128<<10)
		for {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			frames <- frame{slices.Clone(buffer[:n]), time.Now().Add(time.Duration(lag.Load()))}
		}
	}()
	for f := range frames {
		time.Sleep(time.Until(f.due))
		_, _ = to.Write(f.bytes) // a link may lose a frame
	}
}
