package gateway

import (
	"slices"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The text of a key holds the fingerprint of the secret that was in use when it was printed, so
// after rotations one key has several forms. NameNodes accept all of them. A signature of S3 is
// made with the text, so it has to be checked against each form.

// KeyForms returns how many forms a key from KeyOf may have: at least 1, and at most 128.
func (g *Gate) KeyForms() int { return max(1, len(g.knownFingerprints())) }

// KeyForm returns a key as it was printed n rotations ago. Every form proves the same secret.
func (g *Gate) KeyForm(text string, n int) string {
	all := g.knownFingerprints()
	if len(all) < 2 || n >= len(all) {
		return text
	}
	key, err := credential.ParseKey(text)
	if err != nil {
		return text // for Login to refuse
	}
	key.CA = dfs.Fingerprint(all[n])
	return key.Text()
}

func (g *Gate) knownFingerprints() []string {
	if all := g.fingerprints.Load(); all != nil {
		return *all
	}
	return nil
}

// hasNewestFingerprint tells whether a key that a NameNode has just printed shows no rotation
// that the gate has missed.
func (g *Gate) hasNewestFingerprint(text string) bool {
	all := g.knownFingerprints()
	key, err := credential.ParseKey(text)
	return err == nil && len(all) > 0 && all[0] == string(key.CA)
}

func (g *Gate) learnFingerprints() error {
	all, err := admin.New(g.Own.Client).Fingerprints(g.ctx)
	if err == nil {
		g.fingerprints.Store(&all)
	}
	return err
}

// localForm returns a key as this cluster prints it, if it names another cluster: it may have been
// restored from that one's off-site archive.
func (g *Gate) localForm(key credential.Key) string {
	isLocal := func() bool { return slices.Contains(g.knownFingerprints(), string(key.CA)) }
	if !isLocal() && g.HasCredential() && g.learnFingerprints() == nil {
		if all := g.knownFingerprints(); len(all) > 0 && !isLocal() {
			key.CA = dfs.Fingerprint(all[0])
		}
	}
	return key.Text()
}
