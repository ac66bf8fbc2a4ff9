package relay

import (
	"encoding/json"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httputil"
	"slices"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
)

// queries are the routes that the relay proxies, because their callers follow no redirect: monitors drop their
// credentials at a redirect, and clients ask each address that they know.
var queries = []protocol.Route{
	protocol.GetLeader, protocol.GetStatus, protocol.GetHistory, protocol.GetLoginOptions,
	protocol.Metrics, protocol.NodeMetrics, protocol.NodeHealth,
}

func (r *Relay) routes() http.Handler {
	dashboard := r.newUpstream(way{dashboard: true, operator: true})
	asOperator, asCaller := r.newUpstream(way{operator: true}), r.newUpstream(way{})
	mux := http.NewServeMux()
	for _, route := range queries {
		mux.HandleFunc(route.Method+" "+route.Pattern, func(w http.ResponseWriter, request *http.Request) {
			local := edge.CheckLocal(request, nil) == nil
			hasKey := request.Header[protocol.HeaderAuthorization] != nil
			hasCertificate := request.TLS != nil && len(request.TLS.PeerCertificates) > 0
			switch {
			case request.ContentLength != 0:
				refuse(w, request, dfs.Errorf(dfs.Invalid, "%s %s takes no body; send none", route.Method, route.Pattern))
			case request.TLS == nil && !local && (hasKey || route.Permission != protocol.Public):
				refuse(w, request, dfs.Errorf(dfs.Unauthenticated, "this server serves plain HTTP only on its own machine: use https://, and log in with 'dfs login'"))
			case hasCertificate && r.isOperator(request): // the caller has the cluster secret
				pass(asOperator, w, request)
			case hasCertificate && !hasKey: // a node, or an operator with another secret
				r.redirect(w, request)
			default: // the NameNode checks the caller's key, if any
				pass(asCaller, w, request)
			}
		})
	}
	mux.HandleFunc(protocol.Health.Method+" "+protocol.Health.Pattern, func(w http.ResponseWriter, _ *http.Request) { writeHealth(w, true) })
	mux.HandleFunc(protocol.Ready.Method+" "+protocol.Ready.Pattern, func(w http.ResponseWriter, _ *http.Request) { writeHealth(w, r.config.Leader() != "") })
	mux.HandleFunc("/", r.redirect)
	return http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if protocol.IsForDashboard(request) {
			pass(dashboard, w, request)
		} else {
			mux.ServeHTTP(w, request)
		}
	})
}

func (r *Relay) isOperator(request *http.Request) bool {
	_, err := r.config.TLSIdentity().Verify(request.TLS.PeerCertificates, credential.Identity{Role: dfs.RoleOperator})
	return err == nil
}

// pass forwards a request, and holds the caller to pace in both directions.
func pass(upstream *httputil.ReverseProxy, w http.ResponseWriter, request *http.Request) {
	if request.ContentLength != 0 {
		var err error
		if request, err = withPacedBody(w, request); err != nil {
			refuse(w, request, err)
			return
		}
	}
	upstream.ServeHTTP(pacedWriter{w, pace.Response(w)}, request)
}

// redirect sends a caller to the leader. While none is known it names any member, which may know better.
func (r *Relay) redirect(w http.ResponseWriter, request *http.Request) {
	members, target := r.config.Members(), r.config.Leader()
	if len(members) == 0 {
		unavailable(w)
		return
	}
	if !slices.Contains(members, target) {
		target = members[rand.N(len(members))]
	}
	if 0 < request.ContentLength && request.ContentLength <= admission.WorthReading {
		request = drained(w, request)
	}
	w.Header().Set(protocol.HeaderLeader, target)
	w.Header().Set("Location", target+request.URL.RequestURI())
	refuse(w, request, dfs.Errorf(dfs.NotLeader, "this server has no vote; ask the NameNode at %s", target))
}

// drained reads the body of a request, so that its rejection need not end the connection.
func drained(w http.ResponseWriter, request *http.Request) *http.Request {
	body, err := admission.Calls.Body(w, request, admission.WorthReading, nil, 0)
	if err == nil {
		_, err = io.Copy(io.Discard, &body)
	}
	if err != nil || body.Finish(w) != nil {
		return request
	}
	without := *request
	without.ContentLength = 0
	return &without
}

func unavailable(w http.ResponseWriter) {
	setIdentity(w)
	w.Header().Set("Retry-After", "1")
	protocol.WriteError(w, dfs.Errorf(dfs.Unavailable, "this server has no vote, and no NameNode responds to it"))
}

func refuse(w http.ResponseWriter, request *http.Request, err error) {
	if request.ContentLength != 0 {
		admission.TurnAway(w)
		defer admission.Linger(w, request)
	}
	setIdentity(w)
	protocol.WriteError(w, err)
}

func writeHealth(w http.ResponseWriter, ok bool) {
	setIdentity(w)
	w.Header().Set("Content-Type", "application/json")
	if !ok {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	_ = json.NewEncoder(w).Encode(protocol.BareHealth(ok)) // it fails only when the caller has left
}

// setIdentity adds the headers by which clients know a NameNode. The ID of the cluster is left
// out, so that a restore does not take the relay for a member that still runs.
func setIdentity(w http.ResponseWriter) {
	w.Header().Set(protocol.HeaderNodeID, string(identity.ID))
	w.Header().Set(protocol.HeaderAppliedIndex, "0")
}
