package network

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	nameLife      = 30 * time.Second // after which a name is looked up again
	lookupTimeout = 2 * time.Second
	lookupsAtOnce = 16
	maxAddresses  = 4 // that are remembered of one name
)

// ServerNames are the names of the servers of this process's cluster. Only a server fills them in.
var ServerNames = &Names{Lookup: net.DefaultResolver.LookupHost}

// Names remembers the addresses of some host names, and dials those while DNS fails. That is safe
// only for daemons of the cluster, which prove who they are. It is safe for concurrent use.
type Names struct {
	Lookup func(ctx context.Context, host string) ([]string, error)

	mu    sync.Mutex
	known map[string]name
}

type name struct {
	addresses []string
	resolved  time.Time // zero while its lookups fail, and after Restore
	fails     bool      // its last lookup has failed
}

// Restore loads what Addresses has returned in an earlier process. It drops whatever is not an IP address.
func (n *Names) Restore(addresses map[string][]string) {
	for host, list := range addresses {
		list = slices.DeleteFunc(slices.Clone(list), func(ip string) bool { return net.ParseIP(ip) == nil })
		n.update(host, func(known *name) { known.addresses = list[:min(len(list), maxAddresses)] })
	}
}

func (n *Names) update(host string, change func(*name)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.known == nil {
		n.known = make(map[string]name)
	}
	known := n.known[host]
	change(&known)
	n.known[host] = known
}

func (n *Names) get(host string) name {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.known[host]
}

// Refresh looks up those of the hosts that are new, have failed, or were not looked up for a while.
func (n *Names) Refresh(ctx context.Context, hosts []string) {
	var lookups sync.WaitGroup
	semaphore := make(chan struct{}, lookupsAtOnce)
	for _, host := range hosts {
		if time.Since(n.get(host).resolved) >= nameLife {
			semaphore <- struct{}{}
			lookups.Go(func() {
				n.resolve(ctx, host)
				<-semaphore
			})
		}
	}
	lookups.Wait()
}

func (n *Names) resolve(ctx context.Context, host string) {
	lookupCtx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addresses, err := n.Lookup(lookupCtx, host)
	switch {
	case err == nil && len(addresses) > 0:
		slices.Sort(addresses) // so that round-robin DNS does not change the remembered list
		n.update(host, func(known *name) {
			*known = name{addresses: addresses[:min(len(addresses), maxAddresses)], resolved: time.Now()}
		})
	case ctx.Err() == nil: // a lookup that the caller has cancelled is no failure of DNS
		n.recordFailure(host)
	}
}

func (n *Names) recordFailure(host string) {
	n.update(host, func(known *name) { *known = name{addresses: known.addresses, fails: true} })
}

// Retain forgets all names except hosts.
func (n *Names) Retain(hosts []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.known, func(host string, _ name) bool { return !slices.Contains(hosts, host) })
}

// Addresses returns what each name has last resolved to.
func (n *Names) Addresses() map[string][]string {
	n.mu.Lock()
	defer n.mu.Unlock()
	all := make(map[string][]string)
	for host, known := range n.known {
		if len(known.addresses) > 0 {
			all[host] = known.addresses
		}
	}
	return all
}

// Unresolved returns the names whose last lookup has failed, in order.
func (n *Names) Unresolved() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(n.known)), func(host string) bool { return !n.known[host].fails })
}

// dial resolves the host through DNS as usual, and falls back to the remembered addresses if the lookup fails. It
// skips DNS for a host whose last lookup failed, because a silent DNS server would use up the whole dial timeout.
func (n *Names) dial(ctx context.Context, dialer *net.Dialer, address string) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(address) // the dialer explains a malformed one
	known := n.get(host)
	if len(known.addresses) == 0 {
		return dialer.DialContext(ctx, "tcp", address)
	}
	if !known.fails {
		conn, err := dialer.DialContext(ctx, "tcp", address)
		// The dialer returns an AddrError if the answer of DNS is empty.
		unresolved := errors.As(err, new(*net.DNSError)) || errors.As(err, new(*net.AddrError))
		if !unresolved || errors.Is(ctx.Err(), context.Canceled) {
			return conn, err
		}
		n.recordFailure(host)
	}
	var failure error
	for _, ip := range known.addresses {
		conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(ip, port))
		if err == nil {
			return conn, nil
		}
		failure = cmp.Or(failure, err)
	}
	return nil, failure
}
