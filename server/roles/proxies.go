package roles

import (
	"net/netip"

	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
)

// The flag that names reverse proxies.
const (
	TrustedProxyFlag  = "trusted-proxy"
	TrustedProxyUsage = "comma-separated `CIDRs` or addresses of reverse proxies, whose X-Forwarded-For, -Proto and -Host count"
)

// ParseProxies reads lists with commas. Errors name the flag.
func ParseProxies(flag string, lists ...string) ([]netip.Prefix, error) {
	var items []string
	for _, list := range lists {
		items = append(items, arguments.SplitList(list)...)
	}
	trusted, err := edge.ParseProxies(items)
	if err != nil {
		return nil, arguments.Errorf("%s: %s", flag, err)
	}
	return trusted, nil
}
