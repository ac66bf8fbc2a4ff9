package site

import (
	"context"
	"fmt"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// exportConfig returns the settings of the cluster that are not at their default, by key.
func exportConfig(ctx context.Context, c *client.Client) (map[string]string, error) {
	config, err := admin.New(c).Config(ctx)
	if refused(err) { // the caller has no key
		return nil, nil
	}
	var values map[string]string
	for _, s := range config.Settings {
		if s.Source == health.FromDefault {
			continue
		}
		if values == nil {
			values = make(map[string]string)
		}
		values[s.Key] = s.Value
	}
	return values, err
}

// restoreConfig gives a new cluster the settings of a point. It replaces none that the cluster has.
func (d *Destination) restoreConfig(ctx context.Context, values map[string]string) error {
	if len(values) == 0 {
		return nil
	}
	operator := admin.New(d.Client)
	config, err := operator.Config(ctx)
	if refused(err) {
		d.Warn("the settings of the cluster are left out: " + err.Error())
		return nil
	}
	if err != nil {
		return err
	}
	for _, s := range config.Settings {
		value, archived := values[s.Key]
		if !archived || value == s.Value {
			continue
		}
		if s.Cluster != "" { // a value is set for the whole cluster already
			d.Warn(fmt.Sprintf("the setting %s stays %s; it was %s", s.Key, s.Cluster, dfs.Printable(value)))
			continue
		}
		const overrideFiles = false
		_, err := operator.SetConfig(ctx, s.Key, value, overrideFiles)
		if refused(err) {
			d.Warn(fmt.Sprintf("the setting %s, which was %s, is not restored: %s", s.Key, dfs.Printable(value), err))
		} else if err != nil {
			return err
		}
	}
	return nil
}
