package edge

import (
	"crypto/tls"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A server calls TrustedProxies.Resolve once, before anything else looks at a request. From then on
// RemoteAddr, TLS and Host describe the client's connection to the proxy, so no other code reads
// forwarded headers.
//
// The headers Forwarded and X-Real-IP are not read, because a client can forge them: a proxy that sets
// X-Forwarded-For passes those two on unchanged.

// The headers that a trusted proxy sets.
const (
	headerFor   = "X-Forwarded-For"
	headerProto = "X-Forwarded-Proto"
	headerHost  = "X-Forwarded-Host"
)

// headerBuffering tells nginx whether to collect a response before it passes it on.
const headerBuffering = "X-Accel-Buffering"

// MarkStream sets the headers of server-sent events. They ask every proxy, trusted or not, to pass
// each event on at once: one that buffers or compresses would hold it back.
func MarkStream(h http.Header) {
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "no-store, no-transform")
	h.Set(headerBuffering, "no")
}

// TrustedProxies are the networks of the proxies whose headers count.
type TrustedProxies []netip.Prefix

// ParseProxies reads networks in CIDR notation, and single addresses. Errors: dfs.Invalid.
func ParseProxies(items []string) (TrustedProxies, error) {
	var all TrustedProxies
	for _, item := range items {
		network, err := parseNetwork(item)
		if err != nil {
			return nil, err
		}
		all = append(all, network)
	}
	return all, nil
}

func parseNetwork(text string) (netip.Prefix, error) {
	if address, err := netip.ParseAddr(text); err == nil {
		address = address.Unmap()
		return netip.PrefixFrom(address, address.BitLen()), nil
	}
	network, err := netip.ParsePrefix(text)
	if err != nil || network.Addr().Is4In6() {
		return network, dfs.Errorf(dfs.Invalid, "%.80q is neither an IP address nor a network like 10.0.0.0/24", text)
	}
	if network != network.Masked() {
		return network, dfs.Errorf(dfs.Invalid, "%s is ambiguous: write %s for one machine, or %s for its network", text, network.Addr(), network.Masked())
	}
	return network, nil
}

// Has tells whether the remote address of a connection is that of a trusted proxy.
func (t TrustedProxies) Has(remote string) bool {
	if len(t) == 0 {
		return false
	}
	address, ok := parseHop(remote)
	return ok && t.contains(address)
}

func (t TrustedProxies) contains(address netip.Addr) bool {
	return slices.ContainsFunc(t, func(network netip.Prefix) bool { return network.Contains(address) })
}

// Resolve calls Apply if r comes from a trusted proxy, and otherwise returns r. Errors: dfs.Invalid.
func (t TrustedProxies) Resolve(w http.ResponseWriter, r *http.Request) (*http.Request, error) {
	if !t.Has(r.RemoteAddr) {
		return r, nil
	}
	return t.Apply(w, r)
}

// Apply returns a copy of r whose RemoteAddr, TLS and Host come from the forwarded headers, as far as r has them. It
// also asks the proxy, through w, not to buffer the response. The caller must know that the sender is trusted. With an
// error, Apply returns r itself. Errors: dfs.Invalid.
func (t TrustedProxies) Apply(w http.ResponseWriter, r *http.Request) (*http.Request, error) {
	hops := headerValues(r, headerFor)
	scheme := lastHeaderValue(r, headerProto)
	host := lastHeaderValue(r, headerHost)
	if len(hops) == 0 && scheme == "" && host == "" {
		return r, nil // a program on the proxy's machine calls for itself
	}
	resolved := *r // keeps the forwarded headers, so that the request is not taken for a local one
	// Each proxy appends the address of its client. So the real client is the last address that is not a trusted
	// proxy. That client may have forged all addresses before its own.
	for _, hop := range slices.Backward(hops) {
		address, ok := parseHop(hop)
		if !ok {
			return r, dfs.Errorf(dfs.Invalid, "the proxy has sent %.80q in %s, which is no IP address", hop, headerFor)
		}
		resolved.RemoteAddr = netip.AddrPortFrom(address, 0).String()
		if !t.contains(address) {
			break
		}
	}
	switch {
	case strings.EqualFold(scheme, "https"), scheme == "" && r.TLS != nil:
		// The state is made up, because r.TLS may hold the proxy's certificate, which must not pass for the client's.
		// The client's version is unknown, so this is the lowest that a listener accepts.
		resolved.TLS = &tls.ConnectionState{Version: tls.VersionTLS12, HandshakeComplete: true}
	case strings.EqualFold(scheme, "http"), scheme == "":
		resolved.TLS = nil
	default:
		return r, dfs.Errorf(dfs.Invalid, "the proxy has sent %.80q in %s, which takes http or https", scheme, headerProto)
	}
	if host != "" {
		validCharacters := strings.Trim(strings.ToLower(host), hostCharacters) == ""
		if len(host) > maxHost || !validCharacters {
			return r, dfs.Errorf(dfs.Invalid, "the proxy has sent %.80q in %s, which is no host", host, headerHost)
		}
		resolved.Host = host
	}
	w.Header().Set(headerBuffering, "no") // or nginx copies downloads to its disk
	return &resolved, nil
}

const (
	maxHost        = 253 + len(":65535") // the longest DNS name, and a port
	hostCharacters = "abcdefghijklmnopqrstuvwxyz0123456789-_.:[]"
)

// DescribeForwarding is for a server that acts as a proxy. It sets the forwarded headers in out, the header of the
// outgoing request, to describe the client of the incoming request.
func DescribeForwarding(out http.Header, in *http.Request) {
	out.Set(headerFor, dfs.HostOf(in.RemoteAddr))
	out.Set(headerHost, in.Host)
	out.Set(headerProto, "http")
	if in.TLS != nil {
		out.Set(headerProto, "https")
	}
}

// ClaimsTLS tells whether a request that counts as plain HTTP has X-Forwarded-Proto: https. Anybody can send that
// header, so use the result only to explain a rejection.
func ClaimsTLS(r *http.Request) bool {
	return r.TLS == nil && strings.EqualFold(lastHeaderValue(r, headerProto), "https")
}

// headerValues returns the items of a header, over all its lines.
func headerValues(r *http.Request, name string) (all []string) {
	for _, line := range r.Header[name] {
		for item := range strings.SplitSeq(line, ",") {
			item = strings.TrimSpace(item)
			if item != "" {
				all = append(all, item)
			}
		}
	}
	return all
}

// lastHeaderValue returns the item that the nearest proxy has written.
func lastHeaderValue(r *http.Request, name string) string {
	all := headerValues(r, name)
	if len(all) == 0 {
		return ""
	}
	return all[len(all)-1]
}

// parseHop reads an address with or without a port.
func parseHop(text string) (netip.Addr, bool) {
	if withPort, err := netip.ParseAddrPort(text); err == nil {
		return withPort.Addr().Unmap().WithZone(""), true
	}
	address, err := netip.ParseAddr(strings.Trim(text, "[]"))
	return address.Unmap().WithZone(""), err == nil
}
