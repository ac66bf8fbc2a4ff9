package transfer

import (
	"context"
	"fmt"
	"maps"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// directoryAttributes returns the attributes that a directory in the cluster gets from its source item. They include
// the source's storage policy, but a copy must not lower the redundancy: neither that of old, the existing directory,
// nor one that a new directory (old is nil) would inherit. The target then keeps its own setting.
func (t *remote) directoryAttributes(ctx context.Context, it, old *item) (client.Attributes, error) {
	attributes, err := it.attributes(old, t.preserve, t.scope)
	sourcePolicy := policyIn(attributes)
	if err != nil || sourcePolicy == nil {
		return attributes, err
	}
	var targetPolicy dfs.StoragePolicy
	if old != nil {
		targetPolicy = policyIn(old.stored)
	}
	switch redundancy := sourcePolicy[dfs.SettingRedundancy]; redundancy {
	case targetPolicy[dfs.SettingRedundancy]: // both have the same setting, or none
		return attributes, nil
	case "": // only the target sets a redundancy; the code after the switch keeps it
	default: // the source sets another redundancy, which is taken unless it is weaker
		name := t.path(it.key)
		floor, err := client.RedundancyAt(ctx, t.c, name) // what holds at the target now, set there or inherited
		if err != nil {
			return attributes, err
		}
		exempt := floor.Default && old == nil // a new directory may go below the default, which nobody chose for it
		if exempt || !sourcePolicy.Weakens(dfs.StoragePolicy{dfs.SettingRedundancy: floor.Value}) {
			return attributes, nil
		}
		t.notice(name, fmt.Errorf("%s keeps the redundancy %s, and its source has %s; 'dfs policy set --allow-weaker' lowers it", name, floor.Value, redundancy))
	}
	// Take the source's policy, but with the target's own redundancy setting, or with none.
	all := maps.Collect(attributes.All())
	all[dfs.AttrStorage] = sourcePolicy.WithRedundancyOf(targetPolicy).String()
	if all[dfs.AttrStorage] == "" {
		delete(all, dfs.AttrStorage)
	}
	return client.NewAttributes(all)
}

// policyIn returns the storage policy among the attributes of a directory, or nil.
func policyIn(attributes client.Attributes) dfs.StoragePolicy {
	text, _ := attributes.Get(dfs.AttrStorage)
	policy, _ := dfs.ParseStoragePolicy(text) // an invalid text counts as no policy
	return policy
}
