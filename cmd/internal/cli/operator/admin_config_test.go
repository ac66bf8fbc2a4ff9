package operator

import (
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/health"
)

func TestTheValuesInEffect(t *testing.T) {
	until := time.Unix(1e9, 0)
	own := []health.LocalSetting{{Node: "a", Value: "eu"}, {Node: "b", Value: "eu"}, {Node: "c", Value: "asia", Overridden: true}}
	for want, s := range map[string]health.Setting{
		"1d":  {Value: "1d"},
		"30d": {Value: "30d", Cluster: "1d", Local: []health.LocalSetting{{Node: "a", Value: "30d"}}, Differs: true},
		"7d until " + display.Time(until) + ", then 1d": {Value: "1d", Earlier: "7d", SparedUntil: until},
		"eu on a and b; else us":                        {Value: "us", Cluster: "us", Default: "none", Local: own, PerServer: true, Differs: true},
		"eu on a and b; else none":                      {Value: "eu", Default: "none", Local: own, OnDefault: []string{"d"}, PerServer: true, Differs: true},
	} {
		if got := inEffect(&s); got != want {
			t.Errorf("%+v: %q; want %q", s, got, want)
		}
	}
}
