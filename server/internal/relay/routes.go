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

// queries are the routes that the relay proxies, because a redirect would not work for their callers: monitors drop
// their credentials at a redirect, and clients expect each address that they know to respond by itself.
var queries = []protocol.Route{
	protocol.GetLeader, protocol.GetStatus, protocol.GetHistory, protocol.GetLoginOptions,
	protocol.Metrics, protocol.NodeMetrics, protocol.NodeHealth,
}

// routes returns the handler that proxies, answers or redirects each request; see the package comment.
func (r *Relay) routes() http.Handler {
	dashboard := r.newUpstream(proxyMode{dashboard: true, asOperator: true})
	asOperator := r.newUpstream(proxyMode{asOperator: true})
	asCaller := r.newUpstream(proxyMode{})
	mux := http.NewServeMux()
	for _, route := range queries {
		mux.HandleFunc(route.Method+" "+route.Pattern, func(w http.ResponseWriter, request *http.Request) {
			local := edge.CheckLocal(request, nil) == nil
			hasKey := request.Header[protocol.HeaderAuthorization] != nil
			hasCertificate := request.TLS != nil && len(request.TLS.PeerCertificates) > 0
			remotePlainHTTP := request.TLS == nil && !local
			needsTLS := hasKey || route.Permission != protocol.Public
			switch {
			case request.ContentLength != 0:
				refuse(w, request, dfs.Errorf(dfs.Invalid, "%s %s takes no body; send none", route.Method, route.Pattern))
			case remotePlainHTTP && needsTLS:
				refuse(w, request, dfs.Errorf(dfs.Unauthenticated, "this server serves plain HTTP only on its own machine: use https://, and log in with 'dfs login'"))
			case hasCertificate && r.isOperator(request): // the caller has the cluster secret
				forward(asOperator, w, request)
			case hasCertificate && !hasKey:
				// The caller is a node, or an operator with another secret. The relay cannot pass a client
				// certificate on, so the caller has to show it to a NameNode directly.
				r.redirect(w, request)
			default: // the NameNode checks the caller's key, if any
				forward(asCaller, w, request)
			}
		})
	}
	mux.HandleFunc(protocol.Health.Method+" "+protocol.Health.Pattern, func(w http.ResponseWriter, _ *http.Request) {
		writeHealth(w, true)
	})
	mux.HandleFunc(protocol.Ready.Method+" "+protocol.Ready.Pattern, func(w http.ResponseWriter, _ *http.Request) {
		writeHealth(w, r.config.Leader() != "")
	})
	mux.HandleFunc("/", r.redirect)
	return http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if protocol.IsForDashboard(request) {
			forward(dashboard, w, request)
		} else {
			mux.ServeHTTP(w, request)
		}
	})
}

func (r *Relay) isOperator(request *http.Request) bool {
	_, err := r.config.TLSIdentity().Verify(request.TLS.PeerCertificates, credential.Identity{Role: dfs.RoleOperator})
	return err == nil
}

// forward proxies a request, and holds the caller to pace in both directions.
func forward(upstream *httputil.ReverseProxy, w http.ResponseWriter, request *http.Request) {
	if request.ContentLength != 0 {
		var err error
		if request, err = withPacedBody(w, request); err != nil {
			refuse(w, request, err)
			return
		}
	}
	upstream.ServeHTTP(pacedWriter{w, pace.Response(w)}, request)
}

// redirect sends a caller to the leader. While no leader is known, it names a random member, which may know one.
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
		request = drainBody(w, request)
	}
	w.Header().Set(protocol.HeaderLeader, target)
	w.Header().Set("Location", target+request.URL.RequestURI())
	refuse(w, request, dfs.Errorf(dfs.NotLeader, "this server has no vote; ask the NameNode at %s", target))
}

// drainBody discards the body of a request, and returns a copy with ContentLength 0, so that refuse keeps the
// connection open. If the body cannot be read, it returns the request as it is.
func drainBody(w http.ResponseWriter, request *http.Request) *http.Request {
	body, err := admission.Calls.Body(w, request, admission.WorthReading, nil, 0)
	if err == nil {
		_, err = io.Copy(io.Discard, &body)
	}
	if err != nil || body.Finish(w) != nil {
		return request
	}
	bodiless := *request
	bodiless.ContentLength = 0
	return &bodiless
}

func unavailable(w http.ResponseWriter) {
	setIdentity(w)
	w.Header().Set("Retry-After", "1")
	protocol.WriteError(w, dfs.Errorf(dfs.Unavailable, "this server has no vote, and no NameNode responds to it"))
}

// refuse responds with err. If the request has an unread body, the connection closes after the response.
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
