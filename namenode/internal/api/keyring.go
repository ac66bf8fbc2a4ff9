package api

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Keyring is all that follows from the secret file and the policy at one moment. It never
// changes. Without a secret it has only Policy and TLSIdentity.
type Keyring struct {
	Policy      *access.Policy
	TLSIdentity *credential.TLSIdentity
	File        credential.Secrets // as it was read, including secrets that the cluster has dropped
	Issuer      credential.Issuer  // its secrets are in the order of TLSIdentity.Believed
	Trust       dfs.Trust          // to be kept for the next start
	Mint        *accesstoken.Mint  // makes the access tokens for DataNodes
	Stamp       string             // changes with what DataNodes have to know

	hosts []string // in the certificate
}

// Secret finds a secret that is believed, which means that it is in the secret file and the cluster has not dropped
// it.
func (k *Keyring) Secret(f dfs.Fingerprint) (credential.Secret, bool) {
	if i := slices.Index(k.TLSIdentity.Believed, f); i >= 0 {
		return k.Issuer.Secrets[i], true
	}
	return credential.Secret{}, false
}

// Open decrypts a stored key, and returns it with its own secret. Errors: dfs.Unauthenticated when the cluster secret
// that has sealed it is gone, dfs.Corrupt.
func (k *Keyring) Open(key *access.Key) (credential.Key, error) {
	sealer, ok := k.Secret(key.Secret.By)
	if !ok {
		return credential.Key{}, access.Unknown(key.ID)
	}
	secret, err := sealer.Open(key.ID, key.Secret.Text)
	return credential.Key{ID: key.ID, Secret: secret, CA: k.TLSIdentity.Believed[0], Generation: key.Generation}, err
}

// noSecret returns the error for sealing without a secret. That happens while a cluster is being secured, when a
// NameNode without the secret can lead.
func noSecret() error {
	return dfs.Errorf(dfs.Conflict, "the leader does not have the cluster's secret: start all NameNodes with -secret-file, as docs/security.md says")
}

// Seal encrypts the secret of a key with the secret of the cluster that is in use. Errors: dfs.Conflict.
func (k *Keyring) Seal(id dfs.KeyID, secret credential.KeySecret) (access.Sealed, error) {
	if len(k.Issuer.Secrets) == 0 {
		return access.Sealed{}, noSecret()
	}
	text, err := k.Issuer.Secrets[0].Seal(id, secret)
	return access.Sealed{Text: text, By: k.TLSIdentity.Believed[0]}, err
}

// Enrolled tells whether key is the fingerprint of the public key that a DataNode has enrolled.
func (k *Keyring) Enrolled(node dfs.NodeID, key dfs.Fingerprint) bool {
	enrolment, _ := k.Policy.Node(node)
	return key != "" && enrolment.Key == key
}

// nextKeyring builds the keyring after last, from the secret file and the current policy. After a start the log is
// replayed, and shows outdated policies. So nextKeyring never undoes what last has recorded: that credentials are
// required, or that a secret was dropped.
func (g *Guard) nextKeyring(last *Keyring, file credential.Secrets) (*Keyring, error) {
	k := &Keyring{Policy: g.Machine.Policy(), TLSIdentity: last.TLSIdentity, File: file}
	if len(file.All) == 0 {
		if k.Policy.Required {
			return nil, dfs.Errorf(dfs.Invalid, "this cluster is secured and never runs open: give -secret-file; if the secret is lost, docs/security.md says what to do")
		}
		return k, nil
	}
	k.Trust.Required = last.Trust.Required || k.Policy.Required
	k.Trust.Dropped = slices.Clone(last.Trust.Dropped)
	for _, s := range k.Policy.Secrets {
		if s.Dropped && !slices.Contains(k.Trust.Dropped, s.Fingerprint) {
			k.Trust.Dropped = append(k.Trust.Dropped, s.Fingerprint)
		}
	}
	believed, err := k.chooseSecrets(&last.Trust)
	if err != nil {
		return nil, err
	}
	if err := k.chooseLineage(&last.Trust, believed); err != nil {
		return nil, err
	}
	if err := g.certify(k, last, believed); err != nil {
		return nil, err
	}
	k.Mint = k.newMint()
	stamp := sha256.Sum256(fmt.Append(nil, k.Policy.Epoch, k.Policy.Required, k.Policy.Encrypted, believed))
	k.Stamp = hex.EncodeToString(stamp[:8])
	return k, nil
}

// chooseSecrets fills in the Issuer with the secrets of the file that were not dropped, and returns their
// fingerprints. The secret in use comes first. That is the secret that the policy names or, while the policy is
// outdated, the secret that was in use under the previous trust.
func (k *Keyring) chooseSecrets(previous *dfs.Trust) (believed []dfs.Fingerprint, err error) {
	inFile := k.File.Fingerprints()
	byPreference := slices.Concat([]dfs.Fingerprint{k.Policy.InUse()}, previous.Believed, inFile)
	for _, f := range byPreference {
		i := slices.Index(inFile, f)
		usable := i >= 0 && !slices.Contains(k.Trust.Dropped, f)
		if usable && !slices.Contains(believed, f) {
			believed = append(believed, f)
			k.Issuer.Secrets = append(k.Issuer.Secrets, k.File.All[i])
		}
	}
	if len(believed) == 0 {
		return nil, dfs.Errorf(dfs.Invalid, "the cluster has dropped every secret in the secret file; copy the file from another NameNode")
	}
	return believed, nil
}

// chooseLineage gives the Issuer its lineage: the CA certificates of the latest secrets, the newest first. It also
// records the lineage and the secret in use in k.Trust. believed is the result of chooseSecrets.
func (k *Keyring) chooseLineage(previous *dfs.Trust, believed []dfs.Fingerprint) error {
	if believed[0] != k.Policy.InUse() {
		// The policy is outdated, or names a secret that is not believed. Keep what the previous trust has.
		k.Trust.Believed = previous.Believed
		k.Trust.Lineage = previous.Lineage
		if slices.Contains(previous.Believed, believed[0]) { // otherwise that lineage belongs to another secret
			k.Issuer.Lineage = previous.Lineage
		}
		return nil
	}
	k.Trust.Believed = believed[:1]
	latest := k.Policy.Secrets[max(0, len(k.Policy.Secrets)-credential.MaxLineage):]
	for _, s := range slices.Backward(latest) {
		der, err := base64.StdEncoding.DecodeString(s.Certificate)
		if err != nil {
			return dfs.Errorf(dfs.Corrupt, "the certificate of secret %s is damaged: %w", s.Fingerprint.Short(), err)
		}
		k.Issuer.Lineage = append(k.Issuer.Lineage, der)
	}
	k.Trust.Lineage = k.Issuer.Lineage
	return nil
}

// certify issues a certificate for k, in a new TLSIdentity. If the TLSIdentity of last still fits, k keeps that one
// instead, because a new TLSIdentity has all connections checked again.
func (g *Guard) certify(k, last *Keyring, believed []dfs.Fingerprint) error {
	const hasSecret = true
	mode, err := dfs.ModeOf(hasSecret, g.Insecure, &k.Trust)
	if err != nil {
		return err
	}
	sameTrust := mode == last.TLSIdentity.Mode && slices.Equal(believed, last.TLSIdentity.Believed)
	sameChainLength := len(k.Issuer.Lineage) == len(last.Issuer.Lineage)
	if sameTrust && sameChainLength && !g.certificateOutdated(last) {
		// Keep the times and the hosts with which the certificate was issued, for certificateOutdated.
		k.Issuer.Now, k.Issuer.ClusterTime = last.Issuer.Now, last.Issuer.ClusterTime
		k.hosts = last.hosts
		return nil
	}
	k.Issuer.Now = g.WallClock().Round(0) // without the monotonic reading, so that a jump of the clock is noticed
	k.Issuer.ClusterTime = g.clusterTime
	k.hosts = g.certifiedHosts()
	own, err := k.Issuer.Issue(credential.Identity{Role: dfs.RoleNameNode, ID: g.ID}, k.hosts...)
	k.TLSIdentity = &credential.TLSIdentity{Mode: mode, Believed: believed, Certificate: own}
	return err
}

func (g *Guard) certifiedHosts() []string {
	hosts := slices.Clone(g.Hosts)
	if g.TLSNames == nil {
		return hosts
	}
	for _, name := range g.TLSNames() {
		if !slices.Contains(hosts, name) {
			hosts = append(hosts, name)
		}
	}
	return hosts
}

// certificateOutdated tells whether the dates or the host names in the certificate of k no longer fit.
func (g *Guard) certificateOutdated(k *Keyring) bool {
	present := credential.Issuer{Now: g.WallClock().Round(0), ClusterTime: g.clusterTime}
	if k.TLSIdentity.Certificate == nil {
		return false
	}
	return present.Outdates(k.Issuer) || !slices.Equal(k.hosts, g.certifiedHosts())
}

// recordClusterTime copies the state's clock to g.clusterTime, so that certificates can be made without locking the
// state.
func (g *Guard) recordClusterTime() {
	if g.Behind() {
		return
	}
	var now time.Time
	g.Machine.Read(func(s *fsm.State) { now = s.Clock() })
	if now.UnixMilli() == 0 { // no entry has been applied
		return
	}
	g.changing.Lock()
	defer g.changing.Unlock()
	g.clusterTime = now
}

func (k *Keyring) newMint() *accesstoken.Mint {
	var roots [][32]byte
	for _, secret := range k.Issuer.Secrets {
		roots = append(roots, secret.AccessTokenKey())
	}
	enrolled := make(map[dfs.NodeID]dfs.Fingerprint)
	for _, node := range k.Policy.Nodes {
		if node.Key != "" {
			enrolled[node.ID] = node.Key
		}
	}
	return accesstoken.NewMint(roots, k.Policy.Epoch, enrolled, k.TLSIdentity.Mode == dfs.ModeSecured)
}

// SealText is Seal for any text. The label says whose it is, and must be the same for OpenText.
func (k *Keyring) SealText(label, text string) (access.Sealed, error) {
	if len(k.Issuer.Secrets) == 0 {
		return access.Sealed{}, noSecret()
	}
	sealed, err := k.Issuer.Secrets[0].SealText(label, text)
	return access.Sealed{Text: sealed, By: k.TLSIdentity.Believed[0]}, err
}

// OpenText undoes SealText. If sealed names no secret, its text is plain and is returned as it is. Errors: dfs.Corrupt.
func (k *Keyring) OpenText(label string, sealed access.Sealed) (string, error) {
	if sealed.By == "" {
		return sealed.Text, nil
	}
	sealer, ok := k.Secret(sealed.By)
	if !ok {
		return "", dfs.Errorf(dfs.Corrupt, "the secret that sealed %s is gone", label)
	}
	return sealer.OpenText(label, sealed.Text)
}

// WebhookLabel is the label of a webhook's token.
func WebhookLabel(name string) string { return "webhook " + name }
