package enrolment

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
)

// keysLife is how long access tokens are accepted after the last response of a leader. Without this limit, a
// DataNode that is cut off would learn of no new epoch, and its access tokens would never expire.
const keysLife = time.Hour

// plainGrace is how long plain requests are still taken after a running DataNode has learnt that its
// cluster encrypts. The other DataNodes learn its new URL with their next heartbeats.
const plainGrace = 10 * time.Second

// InProcess is the remote address of callers in the DataNode's own process. Nothing of theirs crosses a network.
const InProcess = "this process"

// Config is a DataNode, as far as its enrolment needs it.
type Config struct {
	ID       dfs.NodeID
	Hosts    []string              // under which it is known
	Secrets  credential.Secrets    // empty without a secret file
	Insecure bool                  // -insecure: also serve callers without access tokens
	Kept     *dfs.Trust            // the key and trusted secrets that the last run saved; nil for none
	Keep     func(dfs.Trust) error // saves them durably for the next run
	Logger   hclog.Logger
}

// Enrolment is that of one DataNode. TLSIdentity and Admit may be called concurrently; the other
// methods belong to the goroutine that sends heartbeats.
type Enrolment struct {
	config      Config
	key         *ecdsa.PrivateKey // nil without a secret
	failures    *prometheus.CounterVec
	tlsIdentity atomic.Pointer[credential.TLSIdentity]
	keys        atomic.Pointer[keys]
	// tlsFrom is when plain requests end; nil unless the cluster encrypts its chunk traffic. It need
	// not be kept: no access token counts before the enrolment that tells it.
	tlsFrom atomic.Pointer[time.Time]

	trust   dfs.Trust // the node's key, and which secrets it trusts
	stamp   string    // "" when it has to enrol
	problem string    // the last failure to enrol that was logged
}

type keys struct {
	accesstoken.Ring
	confirmed time.Time // when a leader last vouched for them; see keysLife
}

// Open makes the DataNode's key, if it has a secret file and no key yet. Errors:
// dfs.Invalid when a secured DataNode has no secret file, dfs.Corrupt, those of Keep.
func Open(config Config) (*Enrolment, error) {
	mode, err := dfs.ModeOf(len(config.Secrets.Joins) > 0, config.Insecure, config.Kept)
	if err != nil {
		return nil, err
	}
	e := &Enrolment{config: config, failures: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "dfs_datanode_authentication_failures_total",
		Help: "Requests refused by authentication or authorization, by reason.",
	}, []string{"reason"})}
	e.tlsIdentity.Store(&credential.TLSIdentity{Mode: mode})
	e.keys.Store(new(keys))
	edge.LogMode(config.Logger, mode)
	if !mode.HasSecret() {
		return e, nil
	}
	if config.Kept == nil {
		e.key = credential.NewPrivateKey()
		e.trust.NodeKey, err = e.key.Bytes()
	} else {
		e.trust = *config.Kept
		e.key, err = ecdsa.ParseRawPrivateKey(elliptic.P256(), e.trust.NodeKey)
	}
	if err != nil {
		return nil, dfs.Errorf(dfs.Corrupt, "the key of this DataNode in identity.json is damaged (%w); put back the file that was there, or choose another -data-dir (on a server, give it up with --drop-data-dir)", err)
	}
	// NameNodes know a DataNode by its key, so until one has certified it any CA will do.
	nobody := credential.Issuer{Secrets: []credential.Secret{credential.NewSecret()}, Now: time.Now()}
	chain, err := nobody.Certify(credential.Identity{Role: dfs.RoleDataNode, ID: config.ID}, e.key.Public())
	if err != nil {
		return nil, err
	}
	e.show(chain)
	config.Logger.Info("this DataNode is known by its key", "key", credential.FingerprintOf(e.key).Short())
	return e, config.Keep(e.trust)
}

// show makes new connections present this certificate chain and use the current trust settings.
func (e *Enrolment) show(chain [][]byte) {
	tlsIdentity := &credential.TLSIdentity{Mode: e.TLSIdentity().Mode, Certificate: &tls.Certificate{Certificate: chain, PrivateKey: e.key}}
	if e.trust.Required && tlsIdentity.Mode != dfs.ModeSecured {
		tlsIdentity.Mode = dfs.ModeSecured
		edge.LogMode(e.config.Logger, tlsIdentity.Mode)
	}
	tlsIdentity.Believed = slices.DeleteFunc(slices.Concat(e.trust.Believed, e.config.Secrets.Fingerprints()), func(f dfs.Fingerprint) bool {
		return slices.Contains(e.trust.Dropped, f)
	})
	e.tlsIdentity.Store(tlsIdentity)
}

// TLSIdentity returns what this DataNode shows and whom it believes.
func (e *Enrolment) TLSIdentity() *credential.TLSIdentity { return e.tlsIdentity.Load() }

// Key returns the fingerprint of this DataNode's key, "" if it has none. It may be called concurrently.
func (e *Enrolment) Key() dfs.Fingerprint {
	if e.key == nil {
		return ""
	}
	return credential.FingerprintOf(e.key)
}

// Collector returns the metrics of rejections.
func (e *Enrolment) Collector() prometheus.Collector { return e.failures }

// Caller is the part of leader.Caller that is needed here.
type Caller interface {
	Do(ctx context.Context, route protocol.Route, request leader.Request) error
}

// Ensure enrols if that is due, and returns the stamp for the next heartbeat. It returns a failure only if the
// cluster is secured and this process has never enrolled. Otherwise it logs the failure, because heartbeats may
// still succeed: the cluster is open, or knows the DataNode already.
func (e *Enrolment) Ensure(ctx context.Context, nameNodes Caller) (stamp string, err error) {
	if e.key == nil || e.stamp != "" {
		return e.stamp, nil
	}
	var request protocol.EnrollRequest
	for _, join := range e.config.Secrets.Joins {
		request.Proofs = append(request.Proofs, join.Proof(e.config.ID, credential.FingerprintOf(e.key)))
	}
	var reply protocol.EnrollReply
	if err = nameNodes.Do(ctx, protocol.Enroll, leader.Request{Body: request, Out: &reply}); err == nil {
		err = e.take(reply)
	}
	if err == nil || e.TLSIdentity().Mode == dfs.ModeSecured && e.keys.Load().Keys == nil {
		return e.stamp, err
	}
	if e.problem != err.Error() {
		e.problem = err.Error()
		e.config.Logger.Warn("this DataNode cannot enrol at the moment, and continues unchanged", "error", err)
	}
	return "", nil
}

// take applies the leader's response to an enrolment, and saves the trust settings.
func (e *Enrolment) take(reply protocol.EnrollReply) error {
	chain, badChain := fromBase64(reply.Chain)
	ring, badKeys := fromBase64(reply.Keys)
	if err := cmp.Or(badChain, badKeys); err != nil {
		return dfs.Errorf(dfs.Unavailable, "the enrolment response cannot be read: %w", err)
	}
	e.trust.Required, e.trust.Believed = e.trust.Required || reply.Required, reply.Believed
	// A cluster that was restored may have forgotten what it has dropped.
	e.trust.Dropped = slices.Compact(slices.Sorted(slices.Values(slices.Concat(e.trust.Dropped, reply.Dropped))))
	e.followTraffic(reply.EncryptTraffic)
	e.keys.Store(&keys{accesstoken.Ring{Keys: ring, Epoch: reply.Epoch}, time.Now()})
	e.show(chain)
	e.stamp = reply.Stamp
	if err := e.config.Keep(e.trust); err != nil { // a node with full disks still serves what it has
		e.config.Logger.Warn("the cluster's security settings cannot be saved; retrying in the next epoch", "error", err)
	}
	return nil
}

// followTraffic sets when plain HTTP requests end: never without encryption, at once on the first enrolment,
// and after plainGrace when a running DataNode learns that the cluster encrypts.
func (e *Enrolment) followTraffic(encrypted bool) {
	switch {
	case !encrypted:
		e.tlsFrom.Store(nil)
	case e.keys.Load().Keys == nil: // it has served nobody yet
		e.tlsFrom.Store(new(time.Time))
	case !e.Encrypts():
		e.tlsFrom.Store(new(time.Now().Add(plainGrace)))
	}
}

// Encrypts tells whether the cluster encrypts its chunk traffic, as of the last enrolment.
func (e *Enrolment) Encrypts() bool { return e.tlsFrom.Load() != nil }

func (e *Enrolment) refusesPlain() bool {
	from := e.tlsFrom.Load()
	return from != nil && time.Now().After(*from)
}

func fromBase64(texts []string) ([][]byte, error) {
	all := make([][]byte, len(texts))
	for i, text := range texts {
		var err error
		if all[i], err = base64.StdEncoding.DecodeString(text); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// Heard takes the stamp from the response to a heartbeat, or "" if the heartbeat was refused. The same stamp as
// before extends the life of the keys; any other makes the next Ensure enrol. Heard tells whether the next
// heartbeat should follow at once.
func (e *Enrolment) Heard(stamp string) (hurry bool) {
	if e.stamp == "" {
		return false
	}
	if stamp == e.stamp {
		e.keys.Store(&keys{e.keys.Load().Ring, time.Now()})
		return false
	}
	e.stamp = ""
	return stamp != ""
}

// Pass is what Admit has found out about a request.
type Pass struct {
	Signature accesstoken.Signature // to sign the response with, unless it is zero
	Stranger  bool                  // the caller has no access token, and is told only a bare status
}

// Admit authorizes a request by its headers, without reading the body. Errors: dfs.Unauthenticated, and
// dfs.Forbidden on a DataNode without a secret.
func (e *Enrolment) Admit(r *http.Request, route *protocol.Route) (Pass, error) {
	mode := e.TLSIdentity().Mode
	switch mode {
	case dfs.ModeOpen: // no secret, and -insecure
		return Pass{}, e.admitOpenly(r, route)
	case dfs.ModeLocal: // no secret: only this machine is served
		return Pass{}, e.count("not_local", edge.CheckLocal(r, e.config.Hosts))
	}
	// The metrics name no file, bucket or key, and must be readable while no NameNode is.
	localMetrics := *route == protocol.Metrics && edge.CheckLocal(r, e.config.Hosts) == nil
	// A cluster that encrypts refuses plain HTTP, except within this process, for public routes, and for local
	// metrics.
	if r.TLS == nil && r.RemoteAddr != InProcess && e.refusesPlain() && route.Permission != protocol.Public && !localMetrics {
		return Pass{}, e.count("no_tls", dfs.Errorf(dfs.Unauthenticated, "this cluster encrypts its chunk traffic: use https://"))
	}
	var chunk dfs.ChunkID
	if text := r.PathValue("id"); text != "" {
		chunk, _ = dfs.ParseChunkID(text) // no access token is for what is no ID
	}
	signature, err := e.ring().Check(r, accesstoken.OperationOf(route), chunk)
	switch {
	case errors.Is(err, accesstoken.ErrExpired):
		return Pass{}, e.count("expired_ticket", err)
	case !errors.Is(err, accesstoken.ErrMissing): // a token was shown: valid if err is nil
		return Pass{Signature: signature}, e.count("bad_ticket", err)
	case mode == dfs.ModeMixed: // no token, but -insecure
		return Pass{}, e.admitOpenly(r, route)
	case route.Permission == protocol.Public, localMetrics:
		return Pass{Stranger: true}, nil
	}
	return Pass{}, e.count("no_credentials", err)
}

// admitOpenly authorizes a request without an access token while the cluster is open.
func (e *Enrolment) admitOpenly(r *http.Request, route *protocol.Route) error {
	if !route.Is(protocol.Private) {
		return nil
	}
	return e.count("not_local", edge.CheckPrivate(r, e.config.Hosts))
}

// AdmitItem authorizes one chunk of a batch whose request has passed Admit. Errors: dfs.Unauthenticated.
func (e *Enrolment) AdmitItem(proof string, operation accesstoken.Operation, chunk dfs.ChunkID, data []byte) error {
	if mode := e.TLSIdentity().Mode; !mode.HasSecret() || mode == dfs.ModeMixed && proof == "" {
		return nil
	}
	err := e.ring().CheckItem(proof, operation, chunk, data)
	if errors.Is(err, accesstoken.ErrExpired) {
		return e.count("expired_ticket", err)
	}
	return e.count("bad_ticket", err)
}

// ring returns the keys for access tokens, or none once keysLife has passed.
func (e *Enrolment) ring() accesstoken.Ring {
	if k := e.keys.Load(); time.Since(k.confirmed) < keysLife {
		return k.Ring
	}
	return accesstoken.Ring{}
}

// count counts a rejection under a reason, unless err is nil, and returns err.
func (e *Enrolment) count(reason string, err error) error {
	if err != nil {
		e.failures.WithLabelValues(reason).Inc()
	}
	return err
}
