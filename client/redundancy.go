package client

import (
	"context"
	"path"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// RedundancyAt returns the setting that holds at a path, which need not exist. It is the default where
// the caller may not know. The leader looks at all files for it, as for Client.Policy.
func RedundancyAt(ctx context.Context, c *Client, name string) (PolicySetting, error) {
	for dir := path.Join("/", name); ; dir = path.Dir(dir) {
		policy, err := c.Policy(ctx, dir)
		if i := slices.IndexFunc(policy.Settings, func(s PolicySetting) bool { return s.Name == SettingRedundancy }); i >= 0 {
			return policy.Settings[i], nil
		}
		if err != nil && !dfs.Hidden(err) && CodeOf(err) != ErrNotDirectory {
			return PolicySetting{}, err
		}
		if dir == "/" {
			return PolicySetting{Name: SettingRedundancy, Value: dfs.StoragePolicy(nil).Value(SettingRedundancy), Default: true}, nil
		}
	}
}

// copiedAttributes returns the attributes for the copy of a directory at the path to. They are those of the
// original, but without its redundancy setting if that is weaker than one that is set for the destination.
func copiedAttributes(ctx context.Context, c *Client, to string, original dfs.Attributes) (dfs.Attributes, error) {
	own, _ := original.StoragePolicy() // what is no policy has no effect
	if own[SettingRedundancy] == "" {
		return original, nil
	}
	floor, err := RedundancyAt(ctx, c, to)
	if err != nil || floor.Default || !own.Weakens(dfs.StoragePolicy{SettingRedundancy: floor.Value}) {
		return original, err
	}
	return original.WithStoragePolicy(own.WithRedundancyOf(nil)), nil
}

// restoredAttributes returns the attributes that a restore gives to a directory. They are the old ones, except that
// the directory keeps its present redundancy setting if the old one, own or inherited, would be weaker.
func restoredAttributes(ctx context.Context, c *Client, dir string, old, now dfs.Attributes) (dfs.Attributes, error) {
	was, _ := old.StoragePolicy() // what is no policy has no effect
	is, _ := now.StoragePolicy()
	brought := was[SettingRedundancy]
	if brought == is[SettingRedundancy] {
		return old, nil
	}
	floor, err := RedundancyAt(ctx, c, dir)
	if err != nil {
		return old, err
	}
	if brought == "" {
		inherited := PolicySetting{Value: was.Value(SettingRedundancy)}
		if dir != "/" {
			inherited, err = RedundancyAt(ctx, c, path.Dir(dir))
		}
		if err != nil {
			return old, err
		}
		brought = inherited.Value
	}
	if (dfs.StoragePolicy{SettingRedundancy: brought}).Weakens(dfs.StoragePolicy{SettingRedundancy: floor.Value}) {
		return old.WithStoragePolicy(was.WithRedundancyOf(is)), nil
	}
	return old, nil
}
