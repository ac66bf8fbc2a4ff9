package dashboard

import (
	"cmp"

	"github.com/dfs-go/dfs-go/internal/clusterconfig"
)

func listSettings(c *request) (any, error) { return c.admin.Config(c.ctx) }

// settingEffect returns what a "value" of a setting means and what it would delete, as 'dfs admin config set'
// prints before it asks. A missing value stands for the default.
func settingEffect(c *request) (any, error) {
	key, err := clusterconfig.Lookup(c.query.Get("key"))
	if err != nil {
		return nil, err
	}
	value, err := key.Parse(cmp.Or(c.query.Get("value"), key.Default))
	if err != nil {
		return nil, err
	}
	config, err := c.admin.Config(c.ctx)
	effect := struct {
		Meaning string `json:"meaning"`
		Loss    string `json:"loss"`
	}{Meaning: key.Meaning(value)}
	for _, setting := range config.Settings {
		if setting.Key == key.Name {
			effect.Loss = key.Loss(setting.Value, value)
		}
	}
	return effect, err
}

func setSetting(c *request) (any, error) {
	return c.admin.SetConfig(c.ctx, c.query.Get("key"), c.query.Get("value"), c.query.Get("override") == "true")
}

func unsetSetting(c *request) (any, error) { return c.admin.UnsetConfig(c.ctx, c.query.Get("key")) }
