package federation

import (
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
)

// Providers keeps what was fetched from the providers. It is safe for concurrent use.
type Providers struct {
	network        network.Network
	allowLinkLocal bool
	now            func() time.Time

	mu sync.Mutex
	// remotes is keyed by Provider.Generation. Providers that were set in the same log entry have the same generation,
	// so each value is a list.
	remotes map[uint64][]*Remote // guarded by mu
}

// New returns Providers that validate the dates of tokens against the clock now.
func New(over network.Network, allowLinkLocal bool, now func() time.Time) *Providers {
	return &Providers{network: over, allowLinkLocal: allowLinkLocal, now: now, remotes: make(map[uint64][]*Remote)}
}

// Remote is one provider with one set of settings. It is safe for concurrent use.
type Remote struct {
	settings dfs.ProviderSettings
	now      func() time.Time
	client   *http.Client

	waiting   *semaphore.Weighted // bounds the requests that wait for the provider; see await
	fetching  *semaphore.Weighted // held while the metadata and the keys are fetched
	refetches *rate.Limiter       // limits the fetches that signatures of unknown keys cause

	mu        sync.Mutex         // guards the fields below
	metadata  *metadata          // nil before the first successful fetch, and with fixed keys
	keys      []crypto.PublicKey // its signing keys, fetched or fixed in settings.JWKS
	fetched   time.Time          // when the last fetch ended
	problem   error              // of the last request
	nextProbe time.Time          // when the keys are next fetched in the background; see StartProbe
}

// Of returns the Remote for a provider whose settings have passed Check, and creates it on first use.
func (all *Providers) Of(p *access.Provider) *Remote {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, r := range all.remotes[p.Generation] {
		if reflect.DeepEqual(r.settings, p.ProviderSettings) {
			return r
		}
	}
	r := &Remote{
		settings:  p.ProviderSettings,
		now:       all.now,
		client:    newClient(&p.ProviderSettings, all.network, newDialer(all.allowLinkLocal)),
		waiting:   semaphore.NewWeighted(maxWaiting),
		fetching:  semaphore.NewWeighted(1),
		refetches: rate.NewLimiter(rate.Every(refetchInterval), 1),
	}
	if p.JWKS != "" {
		r.keys, r.problem = parseKeys([]byte(p.JWKS))
	}
	all.remotes[p.Generation] = append(all.remotes[p.Generation], r)
	return r
}

// CheckIssuer refuses settings whose discovery document names another issuer. A provider that does not
// respond, or has fixed keys, is accepted. Errors: dfs.Invalid.
func (all *Providers) CheckIssuer(ctx context.Context, settings dfs.ProviderSettings) error {
	if settings.JWKS != "" {
		return nil
	}
	r := &Remote{settings: settings, client: newClient(&settings, all.network, newDialer(all.allowLinkLocal))}
	defer r.client.CloseIdleConnections()
	_, _, err := r.download(ctx)
	if errors.Is(err, errOtherIssuer) {
		return dfs.Errorf(dfs.Invalid, "provider %s is left as it was, because the issuer %q is wrong: %w", settings.Name, settings.Issuer, err)
	}
	return nil
}

// Retain keeps the Remotes of the current providers. It forgets all others, and closes their idle connections.
func (all *Providers) Retain(current []*access.Provider) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for generation, remotes := range all.remotes {
		if slices.ContainsFunc(current, func(p *access.Provider) bool { return p.Generation == generation }) {
			continue
		}
		for _, r := range remotes {
			r.client.CloseIdleConnections()
		}
		delete(all.remotes, generation)
	}
}

// Check validates settings without a request. Errors: dfs.Invalid, dfs.TooLarge.
func Check(settings *dfs.ProviderSettings) error {
	if err := settings.Check(); err != nil {
		return err
	}
	if settings.CA != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(settings.CA)) {
		return dfs.Errorf(dfs.Invalid, "the CA file of the provider has no certificate in PEM")
	}
	if settings.JWKS == "" {
		return nil
	}
	if _, err := parseKeys([]byte(settings.JWKS)); err != nil {
		return dfs.Errorf(dfs.Invalid, "the file of signing keys cannot be used: %w", err)
	}
	if hasPrivateKey([]byte(settings.JWKS)) {
		return dfs.Errorf(dfs.Invalid, "the file of signing keys has a private or symmetric key; give only what the provider publishes")
	}
	return nil
}

// Problem tells why the last request to the provider failed; "" if it did not.
func (r *Remote) Problem() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.problem == nil {
		return ""
	}
	return dfs.MessageOf(r.problem)
}
