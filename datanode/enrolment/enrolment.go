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

// InProcess is the remote address of callers in the DataNode's own process. Their requests need no TLS.
const InProcess = "this process"

// Config is what the enrolment needs to know of its DataNode.
type Config struct {
	ID       dfs.NodeID
	Hosts    []string              // under which it is known
	Secrets  credential.Secrets    // empty without a secret file
	Insecure bool                  // -insecure: also serve callers without access tokens
	Kept     *dfs.Trust            // the key and trusted secrets that the last run saved; nil for none
	Keep     func(dfs.Trust) error // saves them durably for the next run
	Logger   hclog.Logger
}

// Enrolment is the security state of one DataNode. Ensure and Heard belong to the goroutine that sends
// heartbeats; the other methods may be called concurrently.
type Enrolment struct {
	config      Config
	key         *ecdsa.PrivateKey // nil without a secret
	failures    *prometheus.CounterVec
	tlsIdentity atomic.Pointer[credential.TLSIdentity]
	keys        atomic.Pointer[keys]
	// tlsFrom is the time from which plain HTTP is refused; nil unless the cluster encrypts its chunk traffic.
	// It need not be saved: after a restart no access token is valid until an enrolment, which also sets it.
	tlsFrom atomic.Pointer[time.Time]

	trust       dfs.Trust // the node's key, and which secrets it trusts
	stamp       string    // from the last enrolment; "" when the node has to enrol
	lastProblem string    // the last failure to enrol that was logged
}

// keys are the keys for access tokens. They are empty until the first enrolment of this process.
type keys struct {
	accesstoken.Ring
	confirmed time.Time // when a leader last vouched for them; see keysLife
}

// Open returns the state of a DataNode that has not enrolled yet. With a secret file, it loads or makes the
// DataNode's key, and saves it with Config.Keep. Errors: dfs.Invalid when a secured DataNode has no secret file,
// dfs.Corrupt for a damaged key, and those of Keep.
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
	// TLS needs a certificate before the first enrolment. NameNodes know a DataNode by its key, so any CA will do.
	throwawayCA := credential.Issuer{Secrets: []credential.Secret{credential.NewSecret()}, Now: time.Now()}
	chain, err := throwawayCA.Certify(credential.Identity{Role: dfs.RoleDataNode, ID: config.ID}, e.key.Public())
	if err != nil {
		return nil, err
	}
	e.updateTLSIdentity(chain)
	config.Logger.Info("this DataNode is known by its key", "key", credential.FingerprintOf(e.key).Short())
	return e, config.Keep(e.trust)
}

// updateTLSIdentity makes new connections present this certificate chain and use the current trust settings. If
// the cluster requires credentials, it also switches to dfs.ModeSecured.
func (e *Enrolment) updateTLSIdentity(chain [][]byte) {
	certificate := &tls.Certificate{Certificate: chain, PrivateKey: e.key}
	tlsIdentity := &credential.TLSIdentity{Mode: e.TLSIdentity().Mode, Certificate: certificate}
	if e.trust.Required && tlsIdentity.Mode != dfs.ModeSecured {
		tlsIdentity.Mode = dfs.ModeSecured
		edge.LogMode(e.config.Logger, tlsIdentity.Mode)
	}
	// Trust the secrets that the cluster names and those in the secret file, unless the cluster has dropped them.
	secrets := slices.Concat(e.trust.Believed, e.config.Secrets.Fingerprints())
	isDropped := func(f dfs.Fingerprint) bool { return slices.Contains(e.trust.Dropped, f) }
	tlsIdentity.Believed = slices.DeleteFunc(secrets, isDropped)
	e.tlsIdentity.Store(tlsIdentity)
}

// TLSIdentity returns this DataNode's current mode, its certificate, and the secrets that it trusts.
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
	err = nameNodes.Do(ctx, protocol.Enroll, leader.Request{Body: request, Out: &reply})
	if err == nil {
		err = e.apply(reply)
	}
	if err == nil {
		return e.stamp, nil
	}
	if e.TLSIdentity().Mode == dfs.ModeSecured && e.neverEnrolled() {
		return "", err
	}
	if e.lastProblem != err.Error() {
		e.lastProblem = err.Error()
		e.config.Logger.Warn("this DataNode cannot enrol at the moment, and continues unchanged", "error", err)
	}
	return "", nil
}

// neverEnrolled tells whether no enrolment of this process has succeeded yet.
func (e *Enrolment) neverEnrolled() bool { return e.keys.Load().Keys == nil }

// apply puts the leader's response to an enrolment into effect, and saves the trust settings.
func (e *Enrolment) apply(reply protocol.EnrollReply) error {
	chain, chainErr := fromBase64(reply.Chain)
	tokenKeys, keysErr := fromBase64(reply.Keys)
	if err := cmp.Or(chainErr, keysErr); err != nil {
		return dfs.Errorf(dfs.Unavailable, "the enrolment response cannot be read: %w", err)
	}
	if reply.Required { // once required, credentials stay required
		e.trust.Required = true
	}
	e.trust.Believed = reply.Believed
	// Keep the secrets that were dropped earlier: a cluster that was restored from a backup may have forgotten them.
	dropped := slices.Concat(e.trust.Dropped, reply.Dropped)
	e.trust.Dropped = slices.Compact(slices.Sorted(slices.Values(dropped)))
	e.setEncryption(reply.EncryptTraffic) // before the keys are stored, because it asks neverEnrolled
	e.keys.Store(&keys{Ring: accesstoken.Ring{Keys: tokenKeys, Epoch: reply.Epoch}, confirmed: time.Now()})
	e.updateTLSIdentity(chain)
	e.stamp = reply.Stamp
	if err := e.config.Keep(e.trust); err != nil { // a node with full disks still serves what it has
		e.config.Logger.Warn("the cluster's security settings cannot be saved; retrying in the next epoch", "error", err)
	}
	return nil
}

// setEncryption records whether the cluster encrypts its chunk traffic, and so from when plain HTTP is refused.
func (e *Enrolment) setEncryption(encrypted bool) {
	switch {
	case !encrypted:
		e.tlsFrom.Store(nil)
	case e.neverEnrolled(): // the node has served nobody yet, so the zero time refuses plain HTTP at once
		e.tlsFrom.Store(new(time.Time))
	case !e.Encrypts(): // encryption has just been turned on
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
		e.keys.Store(&keys{Ring: e.keys.Load().Ring, confirmed: time.Now()})
		return false
	}
	e.stamp = ""
	return stamp != "" // hurry after new settings, but not after a refusal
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
		return Pass{}, e.countIfRejected("not_local", edge.CheckLocal(r, e.config.Hosts))
	}
	// Public routes need neither TLS nor a token. Nor do the metrics on this machine: they name no file, bucket or
	// key, and must be readable while all NameNodes are down.
	localMetrics := *route == protocol.Metrics && edge.CheckLocal(r, e.config.Hosts) == nil
	exempt := route.Permission == protocol.Public || localMetrics
	plainHTTP := r.TLS == nil && r.RemoteAddr != InProcess
	if plainHTTP && !exempt && e.refusesPlain() {
		return Pass{}, e.countIfRejected("no_tls", dfs.Errorf(dfs.Unauthenticated, "this cluster encrypts its chunk traffic: use https://"))
	}
	var chunk dfs.ChunkID
	if text := r.PathValue("id"); text != "" {
		chunk, _ = dfs.ParseChunkID(text) // a malformed ID needs no error here: no token names such a chunk
	}
	signature, err := e.ring().Check(r, accesstoken.OperationOf(route), chunk)
	switch {
	case err == nil:
		return Pass{Signature: signature}, nil
	case errors.Is(err, accesstoken.ErrExpired):
		return Pass{}, e.countIfRejected("expired_ticket", err)
	case !errors.Is(err, accesstoken.ErrMissing): // a token was shown, but is invalid
		return Pass{}, e.countIfRejected("bad_ticket", err)
	case mode == dfs.ModeMixed: // no token, but -insecure
		return Pass{}, e.admitOpenly(r, route)
	case exempt:
		return Pass{Stranger: true}, nil
	}
	return Pass{}, e.countIfRejected("no_credentials", err)
}

// admitOpenly authorizes a request without an access token while the cluster is open. It serves private routes
// only to this machine, and all other routes to everybody.
func (e *Enrolment) admitOpenly(r *http.Request, route *protocol.Route) error {
	if !route.Is(protocol.Private) {
		return nil
	}
	return e.countIfRejected("not_local", edge.CheckPrivate(r, e.config.Hosts))
}

// AdmitItem authorizes one chunk of a batch whose request has passed Admit. Errors: dfs.Unauthenticated.
func (e *Enrolment) AdmitItem(proof string, operation accesstoken.Operation, chunk dfs.ChunkID, data []byte) error {
	mode := e.TLSIdentity().Mode
	if !mode.HasSecret() {
		return nil
	}
	if mode == dfs.ModeMixed && proof == "" { // with -insecure, a proof is checked only if it is shown
		return nil
	}
	err := e.ring().CheckItem(proof, operation, chunk, data)
	if errors.Is(err, accesstoken.ErrExpired) {
		return e.countIfRejected("expired_ticket", err)
	}
	return e.countIfRejected("bad_ticket", err)
}

// ring returns the keys for access tokens, or none once keysLife has passed.
func (e *Enrolment) ring() accesstoken.Ring {
	if k := e.keys.Load(); time.Since(k.confirmed) < keysLife {
		return k.Ring
	}
	return accesstoken.Ring{}
}

// countIfRejected returns err. Unless err is nil, it counts a rejection with that reason in the metrics.
func (e *Enrolment) countIfRejected(reason string, err error) error {
	if err != nil {
		e.failures.WithLabelValues(reason).Inc()
	}
	return err
}
