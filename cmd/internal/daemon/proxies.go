package daemon

import (
	"net/netip"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/internal/serve/proxy"
)

const (
	trustedProxyFlag  = "trusted-proxy"
	trustedProxyUsage = "comma-separated `CIDRs` or addresses of reverse proxies, whose X-Forwarded-For, -Proto and -Host count"
)

// parseProxies reads lists with commas. Errors name the flag.
func parseProxies(flag string, lists ...string) ([]netip.Prefix, error) {
	var items []string
	for _, list := range lists {
		items = append(items, arguments.SplitList(list)...)
	}
	trusted, err := proxy.Parse(items)
	if err != nil {
		return nil, arguments.Errorf("%s: %s", flag, err)
	}
	return trusted, nil
}
