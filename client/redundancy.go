package client

import (
	"context"
	"path"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// RedundancyAt returns the redundancy setting that holds at a path, which need not exist. It asks for the policy of
// the nearest path at or above it that the caller can see, and returns the default if there is none. The leader looks
// at all files for it, as for Client.Policy.
func RedundancyAt(ctx context.Context, c *Client, name string) (PolicySetting, error) {
	for dir := path.Join("/", name); ; dir = path.Dir(dir) {
		policy, err := c.Policy(ctx, dir)
		for _, setting := range policy.Settings {
			if setting.Name == SettingRedundancy {
				return setting, nil
			}
		}
		absent := dfs.Hidden(err) || CodeOf(err) == ErrNotDirectory
		if err != nil && !absent {
			return PolicySetting{}, err
		}
		if dir == "/" {
			return PolicySetting{Name: SettingRedundancy, Value: defaultRedundancy(), Default: true}, nil
		}
	}
}

// defaultRedundancy returns the redundancy of an empty policy.
func defaultRedundancy() string { return dfs.StoragePolicy(nil).Value(SettingRedundancy) }

// isWeaker tells whether a redundancy survives fewer losses than floor does.
func isWeaker(redundancy, floor string) bool {
	return dfs.StoragePolicy{SettingRedundancy: redundancy}.Weakens(dfs.StoragePolicy{SettingRedundancy: floor})
}

// copiedAttributes returns the attributes for the copy of a directory at the path to. They are those of the
// original, but without its redundancy setting if that is weaker than one that is set for the destination.
func copiedAttributes(ctx context.Context, c *Client, to string, original dfs.Attributes) (dfs.Attributes, error) {
	policy, _ := original.StoragePolicy() // an invalid policy has no effect
	if policy[SettingRedundancy] == "" {
		return original, nil
	}
	floor, err := RedundancyAt(ctx, c, to)
	if err != nil {
		return original, err
	}
	if !floor.Default && isWeaker(policy[SettingRedundancy], floor.Value) {
		withoutRedundancy := policy.WithRedundancyOf(nil)
		return original.WithStoragePolicy(withoutRedundancy), nil
	}
	return original, nil
}

// restoredAttributes returns the attributes that a restore gives to a directory. They are the old ones, except that
// the directory keeps its present redundancy setting if the old one, own or inherited, would be weaker.
func restoredAttributes(ctx context.Context, c *Client, dir string, old, now dfs.Attributes) (dfs.Attributes, error) {
	oldPolicy, _ := old.StoragePolicy() // an invalid policy has no effect
	presentPolicy, _ := now.StoragePolicy()
	restored := oldPolicy[SettingRedundancy] // the redundancy that would hold with the old attributes
	if restored == presentPolicy[SettingRedundancy] {
		return old, nil
	}
	floor, err := RedundancyAt(ctx, c, dir)
	if err != nil {
		return old, err
	}
	switch {
	case restored != "": // the old attributes set their own redundancy
	case dir == "/":
		restored = defaultRedundancy()
	default:
		inherited, err := RedundancyAt(ctx, c, path.Dir(dir))
		if err != nil {
			return old, err
		}
		restored = inherited.Value
	}
	if isWeaker(restored, floor.Value) {
		return old.WithStoragePolicy(oldPolicy.WithRedundancyOf(presentPolicy)), nil
	}
	return old, nil
}
