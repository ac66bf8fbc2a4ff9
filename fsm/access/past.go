package access

import (
	"cmp"

	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Frozen returns the keys as they are now, for RightsThen. All calls between two changes share one copy.
func (k *Keys) Frozen() *Keys {
	if k.frozen == nil {
		k.frozen = &Keys{byID: k.byID.Copy(), credentials: k.credentials.Copy(), providers: k.providers.Copy(), perToken: k.perToken}
	}
	return k.frozen
}

// RightsThen returns the rights that a caller had when the Frozen copy was made. Only the temporary credentials are
// those of the present: a caller keeps replacing its credential with a new one, which the copy could not know.
func (k *Keys) RightsThen(frozen *Keys, by Caller) (Rights, error) {
	then := *frozen
	then.temporary = k.temporary
	return then.RightsOf(by)
}

// use installs the three maps that Frozen copies, wrapped so that each change drops the cached copy.
func (k *Keys) use(byID ordered.Map[dfs.KeyID, *Key], credentials ordered.Map[string, *Credential], providers ordered.Map[string, *Provider]) {
	k.byID = watchedMap[dfs.KeyID, *Key]{byID, k}
	k.credentials = watchedMap[string, *Credential]{credentials, k}
	k.providers = watchedMap[string, *Provider]{providers, k}
}

// watchedMap drops the frozen copy of its Keys at each change.
type watchedMap[K cmp.Ordered, V any] struct {
	ordered.Map[K, V]
	of *Keys
}

func (m watchedMap[K, V]) Set(key K, value V) (V, bool) {
	m.of.frozen = nil
	return m.Map.Set(key, value)
}

func (m watchedMap[K, V]) Delete(key K) (V, bool) {
	m.of.frozen = nil
	return m.Map.Delete(key)
}
