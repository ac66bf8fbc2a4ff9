package clusterconfig

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const maxAddresses = 8

// Hosts returns the names and IP addresses in a canonical value of Address.
func Hosts(value string) []string {
	if value == None || value == "" {
		return nil
	}
	return strings.Split(value, ",")
}

// canonicalHosts writes a list of names and IP addresses in lower case, each once.
func canonicalHosts(text string) (string, error) {
	var hosts []string
	for item := range strings.SplitSeq(strings.ToLower(text), ",") {
		host, err := canonicalHost(strings.TrimSpace(item))
		if err != nil {
			return "", err
		}
		if !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	switch {
	case len(hosts) > maxAddresses:
		return "", dfs.Errorf(dfs.Invalid, "it takes at most %d names and IP addresses", maxAddresses)
	case len(hosts) > 1 && slices.Contains(hosts, None):
		return "", dfs.Errorf(dfs.Invalid, "none cannot be part of a list")
	}
	return strings.Join(hosts, ","), nil
}

// canonicalHost validates one host name or IP address, and returns an address in its standard form.
func canonicalHost(text string) (string, error) {
	unbracketed := strings.TrimSuffix(strings.TrimPrefix(text, "["), "]")
	if ip, err := netip.ParseAddr(unbracketed); err == nil {
		ip = ip.Unmap()
		if ip.IsUnspecified() || ip.IsMulticast() || ip.Zone() != "" {
			return "", dfs.Errorf(dfs.Invalid, "no client can connect to %.60s", text)
		}
		return ip.String(), nil
	}
	onlyDigitsAndDots := strings.Trim(text, "0123456789.") == "" // a mistyped IP address
	if onlyDigitsAndDots || !hostPattern.MatchString(text) {
		return "", dfs.Errorf(dfs.Invalid, "%.60q is neither a host name nor an IP address; write a list like files.example.com,10.0.0.100, without scheme, port or prefix length", text)
	}
	return text, nil
}
