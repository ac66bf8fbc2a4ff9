package dashboard

import (
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// maxPolicyFiles is how many files a directory may have for setStoragePolicy, which may send a request for each.
const maxPolicyFiles = 100_000

func storagePolicy(c *request) (any, error) {
	policy, err := c.client.Policy(c.ctx, c.path())
	if err != nil {
		return nil, err
	}
	checks := c.checks()
	return struct {
		client.Policy
		MaySet bool `json:"may_set"`
	}{policy, checks.pass(checks.Edit(c.path()))}, checks.failure()
}

// setStoragePolicy changes the storage policy of a path; each parameter "set" is NAME=VALUE. The change continues
// if the viewer leaves. A policy that would lower the redundancy of files is set only with the parameter "weaker";
// without it, the response says "weaker".
func (d *Dashboard) setStoragePolicy(c *request) (any, error) {
	change := client.PolicyChange{Set: make(map[string]string), Inherit: c.query.Has("inherit"), AllowWeaker: c.query.Has("weaker")}
	for _, setting := range c.query["set"] {
		name, value, _ := strings.Cut(setting, "=")
		change.Set[name] = strings.TrimSpace(value)
	}
	used, err := c.client.Usage(c.ctx, c.path())
	if err == nil && used.Files > maxPolicyFiles {
		err = dfs.Errorf(dfs.TooLarge, "%s has more than %d files, too many for the dashboard; use 'dfs policy set'", used.Path, maxPolicyFiles)
	}
	if err != nil {
		return nil, err
	}
	release := d.detachFromViewer(c)
	defer release()
	_, err = c.client.SetPolicy(c.ctx, c.path(), change)
	if dfs.ReasonOf(err) == dfs.Weaker {
		return map[string]bool{"weaker": true}, nil
	}
	return map[string]bool{}, err
}
