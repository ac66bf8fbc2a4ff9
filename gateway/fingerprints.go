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

// learnFingerprints asks the cluster for the fingerprints of its secrets, and caches them.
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
	if slices.Contains(g.knownFingerprints(), string(key.CA)) || !g.HasCredential() {
		return key.Text()
	}
	if err := g.learnFingerprints(); err != nil { // the cache may be empty or stale
		return key.Text()
	}
	if local := g.knownFingerprints(); len(local) > 0 && !slices.Contains(local, string(key.CA)) {
		key.CA = dfs.Fingerprint(local[0])
	}
	return key.Text()
}
