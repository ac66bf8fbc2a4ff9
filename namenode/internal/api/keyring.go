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
	File        credential.Secrets // as it was read, with the lines that were dropped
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

// Open returns a key with its secret. Errors: dfs.Unauthenticated when the secret that has
// sealed it is gone, dfs.Corrupt.
func (k *Keyring) Open(key *access.Key) (credential.Key, error) {
	sealer, ok := k.Secret(key.Secret.By)
	if !ok {
		return credential.Key{}, access.Unknown(key.ID)
	}
	secret, err := sealer.Open(key.ID, key.Secret.Text)
	return credential.Key{ID: key.ID, Secret: secret, CA: k.TLSIdentity.Believed[0], Generation: key.Generation}, err
}

// noSecret refuses to seal. While a cluster is being secured, a NameNode without the secret can lead.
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

// Enrolled tells whether a key speaks for a DataNode.
func (k *Keyring) Enrolled(node dfs.NodeID, key dfs.Fingerprint) bool {
	enrolment, _ := k.Policy.Node(node)
	return key != "" && enrolment.Key == key
}

// follow builds the keyring after last, from the secret file and the current policy. After a start the log is
// replayed, and shows outdated policies. So follow never undoes what last has recorded: that credentials are
// required, or that a secret was dropped.
func (g *Guard) follow(last *Keyring, file credential.Secrets) (*Keyring, error) {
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
	if err := g.certify(k, last, believed); err != nil {
		return nil, err
	}
	k.Mint = k.newMint()
	stamp := sha256.Sum256(fmt.Append(nil, k.Policy.Epoch, k.Policy.Required, k.Policy.Encrypted, believed))
	k.Stamp = hex.EncodeToString(stamp[:8])
	return k, nil
}

// chooseSecrets fills in the Issuer with the secrets of the file that were not dropped, and returns their
// fingerprints. The secret in use comes first: the one that the policy names or, while the policy is behind, the one
// that before names.
func (k *Keyring) chooseSecrets(before *dfs.Trust) (believed []dfs.Fingerprint, err error) {
	lines := k.File.Fingerprints()
	for _, f := range slices.Concat([]dfs.Fingerprint{k.Policy.InUse()}, before.Believed, lines) {
		if i := slices.Index(lines, f); i >= 0 && !slices.Contains(k.Trust.Dropped, f) && !slices.Contains(believed, f) {
			believed, k.Issuer.Secrets = append(believed, f), append(k.Issuer.Secrets, k.File.All[i])
		}
	}
	if len(believed) == 0 {
		return nil, dfs.Errorf(dfs.Invalid, "the cluster has dropped every secret in the secret file; copy the file from another NameNode")
	}
	// The lineage is the certificates of the latest secrets, the newest first. While the policy is behind, or names a
	// secret that is not believed, keep the lineage from before. Otherwise take it from the policy.
	if believed[0] != k.Policy.InUse() {
		if k.Trust.Believed, k.Trust.Lineage = before.Believed, before.Lineage; slices.Contains(before.Believed, believed[0]) {
			k.Issuer.Lineage = before.Lineage
		}
		return believed, nil
	}
	k.Trust.Believed = believed[:1]
	for _, s := range slices.Backward(k.Policy.Secrets[max(0, len(k.Policy.Secrets)-credential.MaxLineage):]) {
		der, err := base64.StdEncoding.DecodeString(s.Certificate)
		if err != nil {
			return nil, dfs.Errorf(dfs.Corrupt, "the certificate of secret %s is damaged: %w", s.Fingerprint.Short(), err)
		}
		k.Issuer.Lineage = append(k.Issuer.Lineage, der)
	}
	k.Trust.Lineage = k.Issuer.Lineage
	return believed, nil
}

// certify gives k a new TLSIdentity only if that of last no longer fits, because connections last only as long as
// their TLSIdentity does.
func (g *Guard) certify(k, last *Keyring, believed []dfs.Fingerprint) error {
	mode, err := dfs.ModeOf(true, g.Insecure, &k.Trust)
	if err != nil {
		return err
	}
	k.Issuer.Now, k.Issuer.ClusterTime = last.Issuer.Now, last.Issuer.ClusterTime
	k.hosts = last.hosts
	if mode == last.TLSIdentity.Mode && slices.Equal(believed, last.TLSIdentity.Believed) && len(k.Issuer.Lineage) == len(last.Issuer.Lineage) && !g.aged(last) {
		return nil
	}
	k.Issuer.Now, k.Issuer.ClusterTime = g.WallClock().Round(0), g.clusterTime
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

// aged tells whether the dates or the names of the certificate no longer fit.
func (g *Guard) aged(k *Keyring) bool {
	present := credential.Issuer{Now: g.WallClock().Round(0), ClusterTime: g.clusterTime}
	return k.TLSIdentity.Certificate != nil && (present.Outdates(k.Issuer) || !slices.Equal(k.hosts, g.certifiedHosts()))
}

// recordClusterTime keeps the time of the state for certificates, which are made without its lock.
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

// OpenText undoes SealText. What no secret has sealed is returned as it is. Errors: dfs.Corrupt.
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
