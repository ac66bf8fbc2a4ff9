package peer

import "strings"

// A daemon with a secret serves TLS and plain HTTP on one port. So the scheme of its base URL says
// how it is to be called, and nothing about who it is.

// SameAddress tells whether two base URLs have the same host and port.
func SameAddress(one, other string) bool {
	_, first, _ := strings.Cut(one, "://")
	_, second, _ := strings.Cut(other, "://")
	return first == second
}

// WithTLS returns a base URL with https in place of http.
func WithTLS(baseURL string) string {
	if address, plain := strings.CutPrefix(baseURL, "http://"); plain {
		return "https://" + address
	}
	return baseURL
}
