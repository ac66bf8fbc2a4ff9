package datanode

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/enrolment"
	"github.com/dfs-go/dfs-go/datanode/internal/maintenance"
	"github.com/dfs-go/dfs-go/datanode/internal/stripe"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/diag/inspect"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
	"github.com/dfs-go/dfs-go/internal/serve/malformed"
)

// transferBuffer is the size of the pieces of a transfer. Each piece must pass within Limits.BodyTimeout, so a
// peer that sends one byte now and then does not hold a slot for ever.
const transferBuffer = 128 << 10

const (
	queriesAtATime = 64 // of NameNodes and other DataNodes

	gatheringAtATime = edge.MaxGathering
)

// wholeSizes are the sizes of the buffers that receive a whole chunk. A chunk gets the smallest buffer that fits.
var wholeSizes = [...]int64{8 << 10, dfs.BlockSize, transferBuffer, chunkstore.PackLimit}

// server serves the HTTP API of a DataNode. Every request goes through respond.
type server struct {
	id          dfs.NodeID
	now         func() time.Time // Config.Now
	limits      Limits
	cache       Cache
	store       *chunkstore.Store
	gate        *gate                // counts running requests; closed at shutdown
	standing    *standing            // whether the NameNodes accept this node
	enrolment   *enrolment.Enrolment // authorizes requests
	forward     *forwarder
	maintenance *maintenance.Worker
	layouts     *layouts     // cached stripes, for degraded reads
	losses      *lossReports // which failed disks the NameNodes know of
	decoder     *stripe.Node // reconstructs chunks from their stripes
	inspector   *inspect.Inspector
	metrics     *metrics
	log         hclog.Logger
	requestLog  *inspect.RequestLog
	nonce       uint64      // random and never 0; identifies this process
	prober      *probe.Desk // dials other daemons for protocol.Reach

	s3Endpoint string

	budget        *admission.Budget          // of memory for buffered requests and responses
	writes        [dfs.MaxReplication]*slots // indexed by the number of nodes that follow in the pipeline
	reads         *slots                     // for GETs
	decodes       *slots                     // for GETs that reconstruct a chunk
	arrivals      arrivals                   // wakes those who wait for an upload to be durable
	gathering     *admission.Slots           // for downloads that buffer their TLS records
	confirmations *slots                     // for verifying a replica before another node removes its own
	separations   *slots                     // for moving two shards of a stripe to different disks
	queries       *slots                     // for StatChunks and Reach
	assemblies    *slots                     // for protocol.Assemble
	buffers       sync.Pool                  // of *[transferBuffer]byte
	wholeBuffers  [len(wholeSizes)]sync.Pool // of *[]byte
}

// handler serves a request, or returns the error to respond with.
type handler func(w http.ResponseWriter, r *http.Request) error

type endpoint struct {
	protocol.Route
	serve handler
}

func newServer(n node, gate *gate, forward *forwarder, work *maintenance.Worker) *server {
	limits := n.config.Limits
	slotTimeout := limits.ForwardTimeout / 2
	clusterID := func() dfs.ClusterID { return n.store.Identity().ClusterID }
	dialer := &probe.Dialer{Peers: forward.peers, Now: n.config.Now}
	s := &server{
		id: n.config.ID, now: n.config.Now, limits: limits, cache: n.config.Cache, store: n.store, gate: gate,
		standing: n.standing, enrolment: n.enrolment, forward: forward, maintenance: work, layouts: n.layouts,
		losses: n.losses, inspector: newInspector(n), metrics: n.metrics, log: n.log.Named("http"),
		requestLog:    inspect.NewRequestLog(n.log.Named("http")),
		s3Endpoint:    n.config.S3Endpoint,
		nonce:         max(1, rand.Uint64()),
		prober:        probe.NewDesk(dialer, clusterID, nil), // nil: a DataNode probes no Raft address
		reads:         newSlots("downloads", limits.Reads, slotTimeout),
		decodes:       newSlots("reconstructed downloads", decodesAtATime, slotTimeout),
		gathering:     admission.NewSlots("buffered downloads", gatheringAtATime),
		confirmations: newSlots("verifications", confirmationsAtATime, slotTimeout),
		separations:   newSlots("moves between disks", separationsAtATime, slotTimeout),
		buffers:       sync.Pool{New: func() any { return new([transferBuffer]byte) }},
		queries:       newSlots("questions", queriesAtATime, slotTimeout),
		assemblies:    newSlots("assemblies", assembliesAtATime, slotTimeout),
		budget:        admission.NewBudget(n.config.Memory.Bytes()),
	}
	for i, size := range wholeSizes {
		s.wholeBuffers[i].New = func() any { return new(make([]byte, size)) }
	}
	s.decoder = &stripe.Node{
		Self: s.id, Store: s.store, Peers: forward.peers,
		Timeout: decodeTimeout, Allowed: paceOf(decodeTimeout).allowed, Count: func(int) {},
	}
	for behind := range s.writes {
		s.writes[behind] = newSlots("uploads", limits.Writes, slotTimeout)
	}
	return s
}

func (s *server) endpoints() []endpoint {
	return append([]endpoint{
		{protocol.PutChunk, s.putChunk},
		{protocol.GetChunk, s.getChunk},
		{protocol.BatchChunks, s.putChunks},
		{protocol.BatchRead, s.getChunks},
		{protocol.DeleteChunk, refuseDelete},
		{protocol.StatChunks, s.statChunks},
		{protocol.ChunkContents, s.chunkContents},
		{protocol.VerifyChunk, s.verifyChunk},
		{protocol.Assemble, s.assemble},
		{protocol.Identity, s.identity},
		{protocol.Reach, s.reach},
		{protocol.Health, s.health},
		{protocol.Ready, s.ready},
		{protocol.Metrics, s.metrics.serve},
	}, slices.Concat(s.inspection(), s.diskEndpoints())...)
}

// handler puts the endpoints together. Methods are told apart here, not by the
// mux, so that a wrong one is answered like every other error.
func (s *server) handler() http.Handler {
	byPattern := make(map[string][]endpoint)
	for _, e := range s.endpoints() {
		byPattern[e.Pattern] = append(byPattern[e.Pattern], e)
	}
	mux := http.NewServeMux()
	for pattern, endpoints := range byPattern {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			e, err := choose(w, endpoints, r.Method)
			if err != nil {
				e = endpoint{protocol.Route{Pattern: pattern}, refuse(err)}
			}
			s.respond(w, r, e)
		})
	}
	for _, pattern := range nameNodePatterns() {
		mux.HandleFunc(pattern, s.refuseUnknown(func(path string) error {
			return dfs.Errorf(dfs.Invalid, "this is DataNode %s, which has no %.120q; --namenodes needs the address of a NameNode", s.id, path)
		}))
	}
	notFound := s.refuseUnknown(func(path string) error {
		return dfs.Errorf(dfs.NotFound, "a DataNode has no %.120q; %s", path, whereS3Is(s.s3Endpoint))
	})
	mux.HandleFunc("/", notFound)
	return refusingS3(s.s3Endpoint, malformed.Paths(mux, notFound))
}

// refuseUnknown returns the handler for a path that a DataNode does not serve. It responds with the error from why.
func (s *server) refuseUnknown(why func(path string) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		s.respond(w, r, endpoint{protocol.Route{Pattern: protocol.Unknown.Pattern}, refuse(why(r.URL.Path))})
	}
}

// nameNodePatterns are the paths that only a NameNode has. Whoever asks for one
// has the wrong address, and must not take that for a file that is missing.
func nameNodePatterns() []string {
	var patterns []string
	for _, r := range protocol.Routes() {
		if r.Server == dfs.RoleNameNode {
			patterns = append(patterns, r.Pattern)
		}
	}
	slices.Sort(patterns)
	return slices.Compact(patterns)
}

// choose finds the endpoint for a method. GET answers HEAD as well. If there is none, choose sets the Allow header
// and fails.
func choose(w http.ResponseWriter, endpoints []endpoint, method string) (endpoint, error) {
	var allowed []string
	for _, e := range endpoints {
		headOfGet := method == http.MethodHead && e.Method == http.MethodGet
		if e.Method == method || headOfGet {
			return e, nil
		}
		allowed = append(allowed, e.Method)
		if e.Method == http.MethodGet {
			allowed = append(allowed, http.MethodHead)
		}
	}
	slices.Sort(allowed)
	w.Header().Set("Allow", strings.Join(allowed, ", "))
	return endpoint{}, dfs.Errorf(dfs.MethodNotAllowed, "%.20q is not possible here: use %s", method, strings.Join(allowed, " or "))
}

func refuse(err error) handler {
	return func(http.ResponseWriter, *http.Request) error { return err }
}

func refuseDelete(http.ResponseWriter, *http.Request) error {
	return dfs.Errorf(dfs.Forbidden, "only the NameNode leader can have chunks deleted; delete the file instead")
}

// respond serves one request with an endpoint. It refuses the request during shutdown, sends the handler's error if
// the response has not begun, and records the request in the metrics and the log.
func (s *server) respond(w http.ResponseWriter, r *http.Request, e endpoint) {
	w.Header().Set(protocol.HeaderNodeID, string(s.id))
	if cluster := s.store.Identity().ClusterID; cluster != "" {
		w.Header().Set(protocol.HeaderClusterID, string(cluster))
	}
	rec, r := record(w, r, s.limits.BodyTimeout)
	if !s.gate.enter() {
		w.Header().Set("Connection", "close")
		protocol.WriteError(rec, s.shuttingDown())
		rec.finish()
		return
	}
	defer s.gate.leave()
	// A busy connection is never closed to make room for others. A request with a body counts as busy only later,
	// so that a client cannot hold a connection by withholding the body.
	if r.ContentLength == 0 {
		admission.ConnectionOf(r.Context()).Busy()
	}
	started := time.Now()
	var err error
	defer func() {
		// Connections may be closed as soon as the gate is empty, and a response
		// must be on its way by then.
		rec.finish()
		took := time.Since(started)
		s.metrics.responded(e.Pattern, rec.status, took)
		// Background work slows down while clients keep the node busy.
		isClientLoad := e.Class == protocol.ClientClass && r.Header.Get(protocol.HeaderBackground) == ""
		if err == nil && isClientLoad {
			s.maintenance.ServedClient(took)
		}
		ended := inspect.Ended{Request: r, Item: dfs.WholeRequest, Status: rec.status, Took: took, Err: err}
		s.requestLog.Record(&e.Route, ended)
	}()
	err = s.admitAndServe(rec, r, e)
	if err != nil && rec.status == 0 {
		protocol.WriteError(rec, err)
	}
}

func (s *server) shuttingDown() error {
	return dfs.Errorf(dfs.Unavailable, "DataNode %s is shutting down; use another", s.id)
}

// admitAndServe authorizes and validates a request, checks that it is meant for this node, and serves it. It recovers
// from a panic of the handler.
func (s *server) admitAndServe(w *recorder, r *http.Request, e endpoint) (err error) {
	defer func() {
		if p := recover(); p != nil {
			s.log.Error("a handler panicked", "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
			err = errors.New("panic")
			if w.status != 0 {
				panic(http.ErrAbortHandler) // the response has begun: only cutting it off tells of the failure
			}
		}
	}()
	if w.pass, err = s.enrolment.Admit(r, &e.Route); err != nil {
		if e.Pattern == protocol.Unknown.Pattern { // this may be an unsigned S3 request that came to the wrong port
			return dfs.Errorf(dfs.CodeOf(err), "%w; %s", err, whereS3Is(s.s3Endpoint))
		}
		return err
	}
	if err := checkRequest(r, e.Route); err != nil {
		return err
	}
	if e.Permission != protocol.Public && e.Route != protocol.Metrics {
		if err := s.checkAddressee(r.Header); err != nil {
			return err
		}
	}
	return e.serve(w, r)
}

// checkRequest refuses a request with ambiguous headers or an invalid query.
func checkRequest(r *http.Request, route protocol.Route) error {
	if route.Method == "" {
		return nil // the path or the method is unknown, and the endpoint refuses the request for that
	}
	if err := protocol.CheckHeader(r.Header); err != nil {
		return err
	}
	_, err := route.ParseQuery(r.URL.RawQuery)
	return err
}

// checkAddressee refuses a request that names another cluster or node, which happens when an address is
// reassigned.
func (s *server) checkAddressee(header http.Header) error {
	mine := s.store.Identity().ClusterID
	if theirs := header.Get(protocol.HeaderClusterID); theirs != "" && mine != "" && theirs != string(mine) {
		return dfs.Errorf(dfs.WrongCluster, "DataNode %s belongs to cluster %s, the request to cluster %.40q; correct the addresses", s.id, mine, theirs)
	}
	if meant := header.Get(protocol.HeaderNodeID); meant != "" && meant != string(s.id) {
		return dfs.Errorf(dfs.Conflict, "this is DataNode %s, not %.80q; ask a NameNode for its address", s.id, meant)
	}
	return nil
}
