package dfs

import (
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
)

// ParseBaseURL accepts http://host:port and https://host:port, without user, path,
// query or fragment (one trailing slash is dropped), and returns it in that form. A missing port becomes 80 or 443.
func ParseBaseURL(s string) (string, error) {
	fail := func(why string) (string, error) {
		return "", Errorf(Invalid, "%.120q is not the address of a daemon: %s; write it like http://host:8000", s, why)
	}
	if len(s) > MaxURLLength {
		return fail("it is too long")
	}
	u, err := url.Parse(strings.TrimSuffix(s, "/"))
	switch {
	case err != nil:
		return fail("it is not a URL")
	case defaultPort(u.Scheme) == "":
		return fail("the scheme is neither http nor https")
	case u.User != nil || u.Path != "" || u.Opaque != "" || strings.ContainsAny(s, "?#"):
		return fail("there is more than host and port")
	}
	host := u.Host
	if u.Port() == "" {
		host = net.JoinHostPort(u.Hostname(), defaultPort(u.Scheme))
	}
	if _, err := ParseHostPort(host); err != nil {
		return fail("host or port is not valid")
	}
	base := u.Scheme + "://" + host
	if len(base) > MaxURLLength { // the default port may have made it longer
		return fail("it is too long")
	}
	return base, nil
}

// defaultPort returns the default port of a scheme, and "" for a scheme other than http and https.
func defaultPort(scheme string) string {
	switch scheme {
	case "http":
		return "80"
	case "https":
		return "443"
	}
	return ""
}

// HostOf returns the name or the IP address in a base URL or in host:port.
func HostOf(address string) string {
	if _, rest, isURL := strings.Cut(address, "://"); isURL {
		address = rest
	}
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return strings.Trim(address, "[]")
}

// IsLoopback tells whether an address, host:port or a base URL, leads nowhere but to the
// machine of whoever dials it.
func IsLoopback(address string) bool {
	host := HostOf(address)
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.IsLoopback()
	}
	return strings.EqualFold(host, "localhost")
}

// ParseHostPort accepts host:port with a name or an IP address (of version 6 in
// brackets, without a zone) and a port from 1 to 65535.
func ParseHostPort(s string) (string, error) {
	host, port, err := net.SplitHostPort(s)
	if err == nil && len(s) <= MaxURLLength && isHost(host) {
		if n, err := strconv.ParseUint(port, 10, 16); err == nil && n > 0 {
			return net.JoinHostPort(host, port), nil
		}
	}
	return "", Errorf(Invalid, "%.120q is not an address: write it like host:7000", s)
}

// isHost tells whether s is not empty and has only the characters of host names and IP addresses. Other characters
// would be unsafe in the URLs, headers and logs that s is put into.
func isHost(s string) bool {
	for i := range len(s) {
		if c := s[i]; !isAlphanumeric(c) && c != '.' && c != '-' && c != '_' && c != ':' {
			return false
		}
	}
	return s != ""
}
