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

// localForm returns the text of a key, with a fingerprint of this cluster. A key carries the fingerprint of the
// cluster that issued it. If that is another cluster, localForm substitutes the current local fingerprint, because
// this cluster may have been restored from the other's off-site archive, with its keys.
func (g *Gateway) localForm(key credential.Key) string {
	isLocal := func() bool { return slices.Contains(g.knownFingerprints(), string(key.CA)) }
	if !isLocal() && g.HasCredential() && g.learnFingerprints() == nil {
		if all := g.knownFingerprints(); len(all) > 0 && !isLocal() {
			key.CA = dfs.Fingerprint(all[0])
		}
	}
	return key.Text()
}
