package transfer

import (
	"context"
	"fmt"
	"maps"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// directoryAttributes returns the attributes that a directory gets from its source. They lower neither the
// redundancy of old, if it exists, nor one that is set above a new directory.
func (t *remote) directoryAttributes(ctx context.Context, it, old *item) (client.Attributes, error) {
	attributes, err := it.attributes(old, t.preserve, t.scope)
	brought := policyIn(attributes)
	if err != nil || brought == nil {
		return attributes, err
	}
	var own dfs.StoragePolicy
	if old != nil {
		own = policyIn(old.stored)
	}
	switch redundancy := brought[dfs.SettingRedundancy]; redundancy {
	case own[dfs.SettingRedundancy]:
		return attributes, nil
	case "":
	default:
		name := t.path(it.key)
		floor, err := client.RedundancyAt(ctx, t.c, name)
		if err != nil || floor.Default && old == nil || !brought.Weakens(dfs.StoragePolicy{dfs.SettingRedundancy: floor.Value}) {
			return attributes, err
		}
		t.notice(name, fmt.Errorf("%s keeps the redundancy %s, and its source has %s; 'dfs policy set --allow-weaker' lowers it", name, floor.Value, redundancy))
	}
	all := maps.Collect(attributes.All())
	all[dfs.AttrStorage] = brought.WithRedundancyOf(own).String()
	if all[dfs.AttrStorage] == "" {
		delete(all, dfs.AttrStorage)
	}
	return client.NewAttributes(all)
}

func policyIn(attributes client.Attributes) dfs.StoragePolicy {
	text, _ := attributes.Get(dfs.AttrStorage)
	policy, _ := dfs.ParseStoragePolicy(text) // what is no policy has no effect
	return policy
}
