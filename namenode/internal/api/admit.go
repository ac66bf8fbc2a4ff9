package api

import (
	"context"
	"net/http"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// How many requests of each kind are served at once. Further requests are told to try again.
const (
	maxRequests = 4096 // of clients
	MaxNodes    = 1024 // of DataNodes and NameNodes
	maxProbes   = 256  // of probes and operators
	maxWaiting  = 256  // long polls and other long-running requests
	maxFeeds    = 512  // event streams
)

// decodedFactor is how many bytes of memory are charged for each byte of a body: one for the body, and one for its
// decoded form. The length of lists is bounded before they are decoded.
const decodedFactor = 2

// entrance holds the limits of admission control: concurrency slots for each class of request and for event streams,
// each key's share of those slots, the memory budget, and the connections.
type entrance struct {
	slots       [protocol.Classes]*admission.Slots
	budget      *admission.Budget
	connections *admission.Connections
	shares      [protocol.Classes]*keyShares
	feeds       *admission.Slots
	feedShares  *keyShares
}

func newEntrance(memory admission.Memory) *entrance {
	return &entrance{
		slots: [protocol.Classes]*admission.Slots{
			protocol.ClientClass:  admission.NewSlots("client requests", maxRequests),
			protocol.NodeClass:    admission.NewSlots("node reports", MaxNodes),
			protocol.ProbeClass:   admission.NewSlots("probe and operator requests", maxProbes),
			protocol.WaitingClass: admission.NewSlots("long-running requests", maxWaiting),
		},
		shares: [protocol.Classes]*keyShares{
			protocol.ClientClass: newKeyShares(maxRequests), protocol.NodeClass: newKeyShares(MaxNodes),
			protocol.ProbeClass: newKeyShares(maxProbes), protocol.WaitingClass: newKeyShares(maxWaiting),
		},
		feeds:       admission.NewSlots("event streams", maxFeeds),
		feedShares:  newKeyShares(maxFeeds),
		budget:      admission.NewBudget(memory.Bytes()),
		connections: admission.NewConnections(memory.Connections()),
	}
}

// className is what a class is called in metrics.
var className = [protocol.Classes]string{
	protocol.ClientClass: "client", protocol.NodeClass: "node", protocol.ProbeClass: "probe", protocol.WaitingClass: "waiting",
}

// read reads the body of a request. The request has no concurrency slot yet, so a slow sender keeps nobody waiting.
func (c *Request) read(route *protocol.Route) error {
	body, err := admission.Calls.Body(c.w, c.Request, route.MaxBody, &c.Account, decodedFactor)
	if err != nil {
		return err
	}
	if c.body, err = body.ReadAll(); err != nil {
		return err
	}
	c.Body = http.NoBody // tells fail that the whole body was read, so that it keeps the connection open
	return body.Finish(c.w)
}

// refuseBody rejects a body on a route that takes none. Otherwise the caller might think that the body had an effect.
func refuseBody(r *http.Request) error {
	if r.ContentLength == 0 {
		return nil
	}
	return dfs.Errorf(dfs.Invalid, "%.20s %.200s takes no body; send none", r.Method, r.URL.Path)
}

// enter takes a concurrency slot for a request whose body has arrived. After a success the caller must call leave.
func (s *Server) enter(r *http.Request, class protocol.Class) error {
	if err := s.entrance.slots[class].Take(admission.Address(r.RemoteAddr)); err != nil {
		return err
	}
	admission.ConnectionOf(r.Context()).Busy()
	return nil
}

func (s *Server) leave(r *http.Request, class protocol.Class) {
	s.entrance.slots[class].Give(admission.Address(r.RemoteAddr))
}

// admitUnrouted has the Guard check a request that matches no route. If the Guard refuses the request, admitUnrouted
// sends the error and returns false.
func (s *Server) admitUnrouted(w http.ResponseWriter, r *http.Request) bool {
	caller, err := s.Guard.Admit(r, &protocol.Unknown)
	if err != nil {
		s.Guard.Audit(&Request{Request: r, Caller: caller}, &protocol.Unknown, err)
		s.fail(w, r, err)
	}
	return err == nil
}

// Relieve gives memory back to the system after bursts, until ctx ends.
func (s *Server) Relieve(ctx context.Context) {
	admission.Relieve(ctx, s.entrance.budget, s.entrance.connections)
}
