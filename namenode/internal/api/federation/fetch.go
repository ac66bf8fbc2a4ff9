package federation

import (
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	jose "github.com/go-jose/go-jose/v4"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

const (
	maxResponse    = 1 << 20 // bytes
	maxHeader      = 64 << 10
	maxSigningKeys = 64
	maxWaiting     = 256 // requests that wait for one provider; more are refused at once
	idleTimeout    = time.Minute

	fetchTimeout    = 10 * time.Second
	refetchInterval = 10 * time.Second // between fetches for a signature that no known key has made
	retryInterval   = time.Second      // between fetches for logins, while the provider fails
	probeInterval   = 30 * time.Second // between routine fetches; a withdrawn key may count for so long
	failingInterval = 2 * time.Second  // between probes of a provider that fails
)

// metadata is what a provider says of itself (OpenID Connect Discovery 1.0, section 3).
type metadata struct {
	oidc.ProviderConfig
	AuthMethods []string `json:"token_endpoint_auth_methods_supported"`
}

// boundedTransport sends requests over HTTPS only, unless the issuer itself is on loopback. The
// libraries read responses without a limit, so it sets one.
type boundedTransport struct {
	*http.Transport
	plain bool // the issuer is an http:// URL
}

func newDialer(allowLinkLocal bool) *net.Dialer {
	if allowLinkLocal {
		return new(net.Dialer)
	}
	return &net.Dialer{Control: peer.RefuseLinkLocal}
}

func newClient(settings *dfs.ProviderSettings, over network.Network, dialer *net.Dialer) *http.Client {
	secure := &tls.Config{MinVersion: tls.VersionTLS12}
	if settings.CA != "" {
		secure.RootCAs = x509.NewCertPool()
		secure.RootCAs.AppendCertsFromPEM([]byte(settings.CA))
	}
	// No proxy: it would dial what the dialer refuses.
	transport := &http.Transport{
		DialContext: network.DialFunc(over, dialer), TLSClientConfig: secure,
		TLSHandshakeTimeout: fetchTimeout, IdleConnTimeout: idleTimeout, MaxResponseHeaderBytes: maxHeader,
	}
	return &http.Client{
		Transport:     boundedTransport{transport, isPlain(settings)},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Timeout:       fetchTimeout,
	}
}

func isPlain(settings *dfs.ProviderSettings) bool { return strings.HasPrefix(settings.Issuer, "http:") }

// checkEndpoint accepts an https:// URL. If the issuer itself is plain, it also accepts http:// on loopback.
func checkEndpoint(u *url.URL, plain bool) error {
	downgrade := u.Scheme == "http" && !plain
	if !dfs.IsProtectedURL(u) || downgrade {
		return fmt.Errorf("%.200q is not an https:// URL", u.Redacted())
	}
	return nil
}

// RoundTrip implements http.RoundTripper.
func (t boundedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	if err := checkEndpoint(request.URL, t.plain); err != nil {
		return nil, err
	}
	response, err := t.Transport.RoundTrip(request)
	if err == nil {
		response.Body = http.MaxBytesReader(nil, response.Body, maxResponse)
	}
	return response, err
}

// get returns a JSON document of the provider. An error does not repeat the response, because callers
// without credentials see it.
func (r *Remote) get(ctx context.Context, address, accessToken string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Accept", "application/json")
	if accessToken != "" {
		request.Header.Set("Authorization", "Bearer "+accessToken)
	}
	response, err := r.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close() // it was only read
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s responds with status %d", address, response.StatusCode)
	}
	body, err := io.ReadAll(response.Body)
	if errors.As(err, new(*http.MaxBytesError)) {
		return nil, fmt.Errorf("%s responds with more than %d bytes", address, maxResponse)
	}
	return body, err
}

func (r *Remote) discoveryURL() string {
	return strings.TrimSuffix(r.settings.Issuer, "/") + "/.well-known/openid-configuration"
}

// ping finds out whether the provider responds now. It leaves metadata and keys as they are.
func (r *Remote) ping(ctx context.Context) error {
	done, err := r.await()
	if err != nil {
		return err
	}
	defer done()
	if _, err := r.get(ctx, r.discoveryURL(), ""); err != nil {
		return r.failed(ctx, err)
	}
	return nil
}

// errOtherIssuer says that the discovery document names another issuer. Its text ends the sentence in download.
var errOtherIssuer = errors.New("the issuer must be exactly that")

// download asks for the metadata and the signing keys.
func (r *Remote) download(ctx context.Context) (*metadata, []crypto.PublicKey, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	address := r.discoveryURL()
	body, err := r.get(ctx, address, "")
	if err != nil {
		return nil, nil, err
	}
	found := new(metadata)
	if err := json.Unmarshal(body, found); err != nil {
		return nil, nil, fmt.Errorf("%s is no discovery document: %w", address, err)
	}
	if found.IssuerURL != r.settings.Issuer {
		return nil, nil, fmt.Errorf("it calls itself %.200q, and %w", found.IssuerURL, errOtherIssuer)
	}
	if body, err = r.get(ctx, found.JWKSURL, ""); err != nil {
		return nil, nil, err
	}
	keys, err := parseKeys(body)
	return found, keys, err
}

// parseKeys returns the public signing keys of a JWK Set. It skips all others, as RFC 7517 asks.
func parseKeys(text []byte) (keys []crypto.PublicKey, _ error) {
	var set struct{ Keys []json.RawMessage }
	if err := json.Unmarshal(text, &set); err != nil {
		return nil, fmt.Errorf("the signing keys are no JWK Set: %w", err)
	}
	for _, raw := range set.Keys {
		var key jose.JSONWebKey
		if json.Unmarshal(raw, &key) != nil {
			continue
		}
		forSigning := key.Use == "" || key.Use == "sig"
		if key.IsPublic() && forSigning {
			keys = append(keys, key.Key)
		}
	}
	if len(keys) == 0 || len(keys) > maxSigningKeys {
		return nil, fmt.Errorf("the JWK Set has %d public signing keys; 1 to %d are needed", len(keys), maxSigningKeys)
	}
	return keys, nil
}

func hasPrivateKey(text []byte) bool {
	type key struct{ D, K string } // in a JWK, "d" is a private key and "k" a symmetric one
	var set struct{ Keys []key }
	_ = json.Unmarshal(text, &set) // what cannot be read has no key
	return slices.ContainsFunc(set.Keys, func(k key) bool { return k != key{} })
}

func (r *Remote) unreachable(cause error) error {
	return dfs.Errorf(dfs.Unreachable, "identity provider %s cannot be used at the moment: %s", r.settings.Name, dfs.Printable(fmt.Sprintf("%.400s", cause)))
}

// failed returns the error for a failed request to the provider. It also records that error as the provider's problem
// and schedules an early probe, unless ctx has ended: the failure then says nothing about the provider.
func (r *Remote) failed(ctx context.Context, cause error) error {
	err := r.unreachable(cause)
	if ctx.Err() == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.problem = err
		r.nextProbe = time.Now().Add(failingInterval)
	}
	return err
}

// await takes one of the maxWaiting slots for requests to the provider, or fails at once. So a slow provider holds up
// only a bounded number of requests.
func (r *Remote) await() (done func(), _ error) {
	if !r.waiting.TryAcquire(1) {
		return nil, r.unreachable(fmt.Errorf("%d logins are waiting for it", maxWaiting))
	}
	return func() { r.waiting.Release(1) }, nil
}

// refresh fetches the metadata and the keys. After a failure the earlier keys stay.
//
// It skips the fetch if another fetch has ended since the caller arrived, or if wanted returns false, and then returns
// the provider's recorded problem, which may be nil. wanted is called with mu held.
func (r *Remote) refresh(ctx context.Context, wanted func() bool) error {
	arrived := time.Now()
	done, err := r.await()
	if err != nil {
		return err
	}
	defer done()
	if err := r.fetching.Acquire(ctx, 1); err != nil {
		return r.unreachable(err)
	}
	defer r.fetching.Release(1)
	r.mu.Lock()
	problem := r.problem
	skip := r.fetched.After(arrived) || !wanted()
	r.mu.Unlock()
	if skip {
		return problem
	}
	found, keys, err := r.download(ctx)
	if err != nil {
		err = r.failed(ctx, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	abandoned := err != nil && ctx.Err() != nil // the caller has left, so other callers must fetch for themselves
	if !abandoned {
		r.fetched = time.Now()
	}
	if err == nil {
		r.metadata, r.keys = found, keys
		r.problem = nil
		r.nextProbe = r.fetched.Add(probeInterval)
	}
	return err
}

// mayRetry tells whether retryInterval has passed since the last fetch. The caller holds mu.
func (r *Remote) mayRetry() bool { return time.Since(r.fetched) >= retryInterval }

// known returns metadata and keys, and fetches them if there are none.
func (r *Remote) known(ctx context.Context) (*metadata, []crypto.PublicKey, error) {
	r.mu.Lock()
	found, keys, problem := r.metadata, r.keys, r.problem
	r.mu.Unlock()
	if keys != nil {
		return found, keys, nil
	}
	if r.settings.JWKS != "" { // the keys are fixed in the settings, and could not be parsed
		return nil, nil, r.unreachable(problem)
	}
	if err := r.refresh(ctx, func() bool { return r.keys == nil && r.mayRetry() }); err != nil {
		return nil, nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.metadata, r.keys, nil
}

// StartProbe tells whether it is time for Probe, and if so schedules the next one, so that only one caller probes.
func (r *Remote) StartProbe() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.settings.JWKS != "" || time.Now().Before(r.nextProbe) {
		return false
	}
	r.nextProbe = time.Now().Add(probeInterval)
	return true
}

// Probe fetches the metadata and the keys of a provider whose keys are not fixed.
func (r *Remote) Probe(ctx context.Context) error {
	if r.settings.JWKS != "" {
		return nil
	}
	return r.refresh(ctx, func() bool { return true })
}
