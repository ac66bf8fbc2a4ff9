package doctor

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"

	"github.com/dfs-go/dfs-go/client/s3bucket"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/network"
)

// addresses checks that S3 and the dashboard are ready under each shared address, as a user would reach them. The
// shared addresses are the hosts in the cluster-wide setting "address"; each leads to any one of the servers.
func (e *exam) addresses(ctx context.Context) {
	if e.Status == nil || len(e.Status.Addresses) == 0 {
		return
	}
	server, gateway := s3bucket.WorkingGateway(e.Status)
	if server == nil {
		return // the status says why
	}
	// managed means that the cluster issues all the certificates. Only then is the issuer checked, because an
	// operator's own certificate may come from a CA that only the clients trust.
	managed := !slices.ContainsFunc(server.Certificates, func(c health.Certificate) bool { return !c.Managed })
	for _, host := range e.Status.Addresses {
		before := len(e.found)
		e.probe(ctx, "S3", withHost(gateway.URL, host)+"/minio/health/ready", managed)
		e.probe(ctx, "The dashboard", withHost(e.Status.NameNodes[0].URL, host)+"/ready", managed)
		if len(e.found) == before {
			e.ok("address", "S3 and the dashboard are ready at %s, with a certificate for it.", host)
		}
	}
}

// withHost returns the https URL with host and the port of baseURL.
func withHost(baseURL, host string) string {
	port := "443"
	if u, err := url.Parse(baseURL); err == nil && u.Port() != "" {
		port = u.Port()
	}
	return "https://" + net.JoinHostPort(host, port)
}

var errCertificate = errors.New("its certificate is not valid")

// probe adds a finding unless the URL target responds with 200. what names the service in that finding.
func (e *exam) probe(ctx context.Context, what, target string, managed bool) {
	status, err := e.get(ctx, target, managed)
	switch {
	case errors.Is(err, errCertificate):
		e.add("address", Failed, fmt.Sprintf("%s responds at a shared address, but clients refuse it: %s", what, err),
			"Check that this address leads to a server of this cluster. A certificate of your own must have every name of the setting address.")
	case err != nil:
		e.add("address", Failed, fmt.Sprintf("%s does not respond at a shared address: %s", what, err),
			"Check that one server holds the address: `systemctl status keepalived`. A server with --bind listens on it from its next start. See docs/runbooks/address.md.")
	case status != http.StatusOK:
		e.add("address", Failed, fmt.Sprintf("%s is not ready at %s: it responds %d.", what, target, status),
			"`dfs status` says why. If the other servers are well, the address should have moved: see `journalctl -u keepalived` on the one that holds it.")
	}
}

// get returns the HTTP status of target. It sends no credentials, and verifies the certificate with e.verify.
func (e *exam) get(ctx context.Context, target string, managed bool) (status int, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return 0, err
	}
	verify := func(state tls.ConnectionState) error {
		if err := e.verify(state.PeerCertificates, request.URL.Hostname(), managed); err != nil {
			return fmt.Errorf("%w: %w", errCertificate, err)
		}
		return nil
	}
	client := &http.Client{
		Transport: &http.Transport{
			DialContext:       network.DialFunc(network.FromContext(ctx), &net.Dialer{Timeout: timeout}),
			TLSClientConfig:   &tls.Config{InsecureSkipVerify: true, VerifyConnection: verify},
			DisableKeepAlives: true,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, err
	}
	return response.StatusCode, response.Body.Close()
}

// verify checks the host name and the dates of a certificate. It checks the issuer only if the certificate is managed
// by the cluster, and the cluster's CA is known.
func (e *exam) verify(chain []*x509.Certificate, host string, managed bool) error {
	roots, intermediates := x509.NewCertPool(), x509.NewCertPool()
	hasCA := false
	if managed {
		hasCA = roots.AppendCertsFromPEM([]byte(e.CA))
	}
	if !hasCA {
		roots.AddCert(chain[0]) // it is its own root, so any issuer passes
	}
	for _, certificate := range chain[1:] {
		intermediates.AddCert(certificate)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{DNSName: host, Roots: roots, Intermediates: intermediates})
	return err
}
