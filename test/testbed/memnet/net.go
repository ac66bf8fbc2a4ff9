package memnet

import (
	"sync"
	"testing"
	"time"
)

const (
	baseDelay = 50 * time.Microsecond
	firstPort = 20000
)

// Any stands for every other host in a fault.
const Any = "*"

// Net is one network. It is safe for concurrent use.
type Net struct {
	mu        sync.Mutex // guards all that belongs to the network, also its listeners and pipes
	listeners map[int]*listener
	owners    map[int]string // the host that has listened at a port last
	lastPort  int
	pipes     map[*pipe]struct{} // those with an end that is open
	cuts      map[link]bool
	unplugged map[string]bool
	firewalls map[link]bool
	delays    map[link]time.Duration
	uplinks   map[string]*uplink // of the hosts that have a Limit
	changed   chan struct{}      // closed and replaced when a link changes
}

// link is one direction between two hosts.
type link struct{ from, to string }

func (l link) reverse() link { return link{l.to, l.from} }

// rules returns the names under which a fault of the link can be set.
func (l link) rules() []link {
	if l.from == l.to {
		return nil
	}
	return []link{l, {l.from, Any}, {Any, l.to}, {Any, Any}}
}

// New returns a network without faults.
func New() *Net {
	return &Net{
		listeners: make(map[int]*listener),
		owners:    make(map[int]string),
		lastPort:  firstPort,
		pipes:     make(map[*pipe]struct{}),
		cuts:      make(map[link]bool),
		unplugged: make(map[string]bool),
		firewalls: make(map[link]bool),
		delays:    make(map[link]time.Duration),
		uplinks:   make(map[string]*uplink),
		changed:   make(chan struct{}),
	}
}

// ofTests has the network of each running test.
var ofTests sync.Map

// For returns the network of a test, the same at every call.
func For(t testing.TB) *Net {
	n, known := ofTests.LoadOrStore(t, New())
	if !known {
		t.Cleanup(func() { ofTests.Delete(t) })
	}
	return n.(*Net)
}

// Cut silently holds back everything between two hosts, as a pulled cable does. Dials hang, and
// connections go on after Heal.
func (n *Net) Cut(a, b string) {
	n.CutOneWay(a, b)
	n.CutOneWay(b, a)
}

// CutOneWay holds back what one host sends to another.
func (n *Net) CutOneWay(from, to string) {
	n.change(func() { n.cuts[link{from, to}] = true })
}

// Unplug cuts all links of a host until Plug, whatever Restore and Heal do meanwhile.
func (n *Net) Unplug(host string) {
	n.change(func() { n.unplugged[host] = true })
}

// Plug undoes Unplug.
func (n *Net) Plug(host string) {
	n.change(func() { delete(n.unplugged, host) })
}

// Firewall silently drops the connections that others open to a host, until lift is called. Those
// that exist go on, and the host opens its own. Restore and Heal leave it.
func (n *Net) Firewall(host string) (lift func()) { return n.dropDials(link{Any, host}) }

// FirewallOutgoing is Firewall for the connections that a host opens to others.
func (n *Net) FirewallOutgoing(host string) (lift func()) { return n.dropDials(link{host, Any}) }

func (n *Net) dropDials(rule link) (lift func()) {
	n.change(func() { n.firewalls[rule] = true })
	return func() { n.change(func() { delete(n.firewalls, rule) }) }
}

// Connects reports whether a new connection from one host would get through to another.
func (n *Net) Connects(from, to string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.connects(link{from, to})
}

func (n *Net) connects(l link) bool {
	if l.from != l.to && (n.firewalls[link{Any, l.to}] || n.firewalls[link{l.from, Any}]) {
		return false
	}
	return !n.isCut(l) && !n.isCut(l.reverse())
}

// Delay adds time to each direction between two hosts.
func (n *Net) Delay(a, b string, delay time.Duration) {
	n.change(func() {
		n.delays[link{a, b}] = delay
		n.delays[link{b, a}] = delay
	})
}

// uplink is the line on which a host sends. Its connections take turns, a packet each.
type uplink struct {
	bytesPerSecond int
	free           time.Time // when all packets so far have left
}

// packetBytes is how much a connection sends in its turn.
const packetBytes = 16 << 10

// send returns when a packet has left.
func (u *uplink) send(size int) time.Time {
	if now := time.Now(); now.After(u.free) {
		u.free = now
	}
	u.free = u.free.Add(time.Duration(size) * time.Second / time.Duration(u.bytesPerSecond))
	return u.free
}

// Limit bounds what a host sends from now on, on all its connections together. Heal leaves it.
func (n *Net) Limit(host string, bytesPerSecond int) {
	n.change(func() { n.uplinks[host] = &uplink{bytesPerSecond: bytesPerSecond} })
}

// Restore undoes the cuts and the delay that were set with these two names.
func (n *Net) Restore(a, b string) {
	n.change(func() {
		for _, l := range []link{{a, b}, {b, a}} {
			delete(n.cuts, l)
			delete(n.delays, l)
		}
	})
}

// Heal undoes all cuts and delays.
func (n *Net) Heal() {
	n.change(func() {
		clear(n.cuts)
		clear(n.delays)
	})
}

// Reset breaks all connections of a host, as its reboot does. What is on its way is lost. The
// other ends get ECONNRESET, as soon as their link is not cut.
func (n *Net) Reset(host string) {
	n.change(func() {
		for p := range n.pipes {
			if p.from == host || p.to == host {
				p.reset = true
				p.segments, p.buffered = nil, 0
			}
		}
	})
}

// change applies a change of the links, and wakes all who wait for one.
func (n *Net) change(apply func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	apply()
	close(n.changed)
	n.changed = make(chan struct{})
	for p := range n.pipes {
		p.wake.Broadcast()
	}
}

func (n *Net) isCut(l link) bool {
	if l.from != l.to && (n.unplugged[l.from] || n.unplugged[l.to]) {
		return true
	}
	if len(n.cuts) == 0 {
		return false
	}
	for _, rule := range l.rules() {
		if n.cuts[rule] {
			return true
		}
	}
	return false
}

// RoundTrip returns how long a request from one host to another and its response take on an idle link.
func (n *Net) RoundTrip(from, to string) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.delayOf(link{from, to}) + n.delayOf(link{to, from})
}

// arrival returns when something that is sent now reaches the other end of a link.
func (n *Net) arrival(l link) time.Time { return time.Now().Add(n.delayOf(l)) }

func (n *Net) delayOf(l link) time.Duration {
	delay := baseDelay
	if len(n.delays) > 0 {
		for _, rule := range l.rules() {
			delay += n.delays[rule]
		}
	}
	return delay
}
