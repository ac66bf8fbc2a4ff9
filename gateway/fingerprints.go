package gateway

import (
	"slices"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func (g *Gateway) knownFingerprints() []string {
	if all := g.fingerprints.Load(); all != nil {
		return *all
	}
	return nil
}

func (g *Gateway) learnFingerprints() error {
	all, err := admin.New(g.Own.Client).Fingerprints(g.ctx)
	if err == nil {
		g.fingerprints.Store(&all)
	}
	return err
}

// localForm returns a key as this cluster prints it, if it names another cluster: it may have been
// restored from that one's off-site archive.
func (g *Gateway) localForm(key credential.Key) string {
	isLocal := func() bool { return slices.Contains(g.knownFingerprints(), string(key.CA)) }
	if !isLocal() && g.HasCredential() && g.learnFingerprints() == nil {
		if all := g.knownFingerprints(); len(all) > 0 && !isLocal() {
			key.CA = dfs.Fingerprint(all[0])
		}
	}
	return key.Text()
}
