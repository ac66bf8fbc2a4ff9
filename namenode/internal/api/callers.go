package api

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/auth/audit"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	failuresPerSecond = 10               // of one address
	failureBurst      = 50               // failures that one address may have at once
	maxAddresses      = 4096             // that are remembered
	uncheckedAge      = 10 * time.Minute // how long Unchecked lists an address
)

// callers is what is remembered of the addresses that came without valid credentials.
type callers struct {
	mu    sync.Mutex
	known map[string]*address // guarded by mu
}

type address struct {
	failures  *rate.Limiter // of wrong credentials
	lines     *rate.Limiter // of its failures in the audit log, so that a stranger cannot flood that
	unchecked atomic.Int64  // Unix time at which it was last served without credentials
}

// at returns the record of an address, and creates it if necessary. A full table is emptied.
func (c *callers) at(remote string) *address {
	host := dfs.HostOf(remote)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.known[host] == nil {
		if c.known == nil || len(c.known) >= maxAddresses {
			c.known = make(map[string]*address)
		}
		c.known[host] = &address{failures: rate.NewLimiter(failuresPerSecond, failureBurst), lines: rate.NewLimiter(failuresPerSecond, 10*failureBurst)}
	}
	return c.known[host]
}

// Unchecked returns the addresses that were served without credentials of late, in order.
func (g *Guard) Unchecked() (hosts []string) {
	g.callers.mu.Lock()
	defer g.callers.mu.Unlock()
	for host, a := range g.callers.known {
		if time.Since(time.Unix(a.unchecked.Load(), 0)) < uncheckedAge {
			hosts = append(hosts, host)
		}
	}
	slices.Sort(hosts)
	return hosts
}

// Audit writes the audit record of a finished request; err is its rejection, or nil. It leaves out redirects to the
// leader, the routine successes of probes and daemons, and a batch that was served, whose items have their own
// records. The failures of unauthenticated callers are rate-limited by address.
func (g *Guard) Audit(c *Request, route *protocol.Route, err error) {
	if !g.audit.On() {
		return
	}
	code := dfs.CodeOf(err)
	unproved := c.Peer.Role == "" && c.By.Generation == 0       // neither a certificate nor a verified key
	ofStranger := unproved || *route == protocol.LoginWithToken // a gateway passes on anybody's token
	switch {
	case code == dfs.NotLeader:
		return
	case err == nil:
		if isRoutine(c, route) {
			return
		}
	case ofStranger && !g.callers.at(c.RemoteAddr).lines.Allow():
		return
	}
	record := audit.Record{
		Time: g.WallClock().UTC(), Key: c.By.Key, Peer: c.Peer.String(), Address: c.RemoteAddr, Route: route.Method + " " + route.Pattern,
		Paths: c.Paths, Subject: c.Subject, Code: cmp.Or(code, "ok"), RequestID: c.RequestInfo().ID, Person: c.Person, Reason: c.Reason,
	}
	if c.Object != "" || c.Version != 0 {
		record.Objects = []audit.Object{{Key: strings.Clone(c.Object), VersionID: c.Version.String()}}
	}
	g.Machine.Read(func(s *fsm.State) {
		record.Index = s.AppliedIndex()
		if record.Person == (audit.Person{}) && !unproved {
			record.Person = personOf(s, c.By)
		}
	})
	g.audit.Add(record)
}

// isRoutine tells whether a request that has succeeded needs no audit record.
func isRoutine(c *Request, route *protocol.Route) bool {
	switch {
	case route.Server == "" && route.Permission != protocol.Admin: // every daemon serves it, such as a probe
		return true
	case route.Class == protocol.NodeClass: // the reports of daemons
		return true
	case route.Is(protocol.Framed): // a batch, whose items have their own records
		return true
	case *route == protocol.SyncSecretFile:
		return c.Subject == "" // it has a subject when a secret is sent
	}
	switch *route {
	case protocol.GetLeader, protocol.GetLoginOptions, protocol.BeginLogin, protocol.GetConfig, protocol.GetStatus,
		protocol.GetHistory, protocol.NodeGetScrub:
		return true
	}
	return false
}

// personOf returns who stands behind a caller.
func personOf(s *fsm.State, by access.Caller) audit.Person {
	person := audit.Person{Credential: strings.Clone(by.Credential)}
	if key := s.Key(by.Key); key != nil && key.User != nil {
		person.Issuer, person.Sub = key.User.Issuer, key.User.Subject
	}
	if t := s.Temporary(by.Credential); t != nil {
		person.SessionName = t.Name
	}
	return person
}
