package datanodes

import (
	"context"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/batch"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	addressAge    = time.Minute // after which it is checked again whether a URL leads to this machine
	lookupTimeout = 5 * time.Second
)

// Local knows which DataNodes run on the client's machine. Chunks go through those first, so that
// they cross no link more often than they must. It only changes the order of targets. The nil
// Local knows none.
type Local struct {
	id dfs.NodeID // the one local DataNode; "" when addresses are compared instead

	crew    *batch.Crew
	own     func() ([]net.Addr, error) // returns the addresses of this machine
	resolve func(ctx context.Context, network, host string) ([]netip.Addr, error)

	mu   sync.Mutex
	urls map[string]localURL // guarded by mu
}

type localURL struct {
	local   bool
	checked time.Time
}

// LocalByID returns a Local for a client that knows its DataNode.
func LocalByID(id dfs.NodeID) *Local { return &Local{id: id} }

// LocalByAddress returns a Local that compares the hosts of DataNodes with the addresses of this
// machine. The crew resolves host names, and no transfer waits for that.
func LocalByAddress(crew *batch.Crew) *Local {
	return &Local{crew: crew, own: net.InterfaceAddrs, resolve: net.DefaultResolver.LookupNetIP, urls: make(map[string]localURL)}
}

// Has tells whether a DataNode is known to run on this machine. It never waits for DNS: a host name is resolved in
// the background, and until then Has gives its previous answer, which at first is false.
func (l *Local) Has(target protocol.Target) bool {
	if l == nil {
		return false
	}
	if l.id != "" {
		return target.ID == l.id
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	known := l.urls[target.URL]
	if time.Since(known.checked) < addressAge {
		return known.local
	}
	if len(l.urls) >= maxLanes { // addresses come and go
		clear(l.urls)
	}
	known.checked = time.Now()
	if parsed, err := url.Parse(target.URL); err == nil { // a bad URL is reported by the transfer that uses it
		if address, err := netip.ParseAddr(parsed.Hostname()); err == nil {
			known.local = l.isOwn(address)
		} else {
			l.crew.Start(func() { l.lookUp(target.URL, parsed.Hostname()) })
		}
	}
	l.urls[target.URL] = known
	return known.local
}

func (l *Local) lookUp(baseURL, host string) {
	ctx, cancel := context.WithTimeout(l.crew.Context(), lookupTimeout)
	defer cancel()
	addresses, err := l.resolve(ctx, "ip", host)
	if err != nil {
		return // what was known holds until the next check
	}
	local := slices.ContainsFunc(addresses, l.isOwn)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.urls[baseURL] = localURL{local, time.Now()}
}

func (l *Local) isOwn(address netip.Addr) bool {
	address = address.Unmap().WithZone("")
	if address.IsLoopback() {
		return true
	}
	own, err := l.own()
	if err != nil {
		return false // a sandbox may hide the machine's addresses, which costs only speed
	}
	return slices.ContainsFunc(own, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr().Unmap() == address
	})
}

// FirstToWrite returns the targets of a new chunk with a local one in front.
func (l *Local) FirstToWrite(targets []protocol.Target) []protocol.Target {
	return toFront(targets, slices.IndexFunc(targets, l.Has))
}

// FirstToRead returns the locations of a chunk with a local replica in front. A local DataNode that holds only parity
// is not moved, because it would fetch a whole stripe to reconstruct the chunk. Only the access token shows which
// kind a location is, so in a cluster without access tokens the order stays as it is.
func (l *Local) FirstToRead(locations []protocol.Target) []protocol.Target {
	return toFront(locations, slices.IndexFunc(locations, func(t protocol.Target) bool {
		return l.Has(t) && accesstoken.ReadsReplica(t.Ticket)
	}))
}

// toFront returns targets with the i-th in front, or unchanged if i is -1. It copies, because others share the slice.
func toFront(targets []protocol.Target, i int) []protocol.Target {
	if i <= 0 {
		return targets
	}
	return slices.Concat(targets[i:i+1], targets[:i], targets[i+1:])
}
