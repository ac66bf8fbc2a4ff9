package health

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// The causes about what servers offer to users.
const (
	GatewayDown         Cause = "gateway_down"         // at risk: S3, WebDAV or SFTP of a running server has not served for 8 seconds
	GatewayFull         Cause = "gateway_full"         // notice: a server's gateway has turned clients away within the last five minutes, because it was full
	CertificateExpired  Cause = "certificate_expired"  // at risk: a server's certificate for users has expired
	CertificateExpiring Cause = "certificate_expiring" // notice: a server's certificate for users expires within 14 days
)

// expiresSoon is how long before its expiry a certificate gets a notice. The usual ACME clients renew at 30 days, so
// a renewal that works causes none.
const expiresSoon = 14 * day

// gateways checks what the running servers report. Each cause is found once for a server.
func (e *evaluator) gateways() {
	for i := range e.DataNodes {
		n := &e.DataNodes[i]
		if n.Server != nil && n.responds() {
			p := e.ofDataNode(n)
			e.gatewaysDown(p, n.Server.Gateways)
			e.gatewayFull(p, n.Server.TurnedAway)
			e.certificate(p, n.Server.Certificates)
		}
	}
}

// gatewaysDown reports all gateways of a server that do not serve in one finding, with the problem of the last.
func (e *evaluator) gatewaysDown(p process, gateways []Gateway) {
	var urls []string
	problem := ""
	for _, g := range gateways {
		if g.Problem != "" {
			urls = append(urls, g.URL)
			problem = g.Problem
		}
	}
	if len(urls) == 0 {
		return
	}
	e.add(GatewayDown, AtRisk, p.server, fmt.Sprintf("Server %s does not serve %s: %s.", p.server, listed(urls), noBackticks(problem)),
		fmt.Sprintf("On %s, find the cause with %s, remove it, and run %s.", p.host, p.log(), p.systemctl("restart")),
		"Until then, send its users to another server; `dfs admin server ls` shows which serve.")
}

func (e *evaluator) gatewayFull(p process, turnedAway int64) {
	if turnedAway <= 0 {
		return
	}
	e.add(GatewayFull, Healthy, p.server, fmt.Sprintf("The gateway of server %s is full, and has turned clients away %d times.", p.server, turnedAway),
		fmt.Sprintf("Spread the clients over more servers, or give this one more memory. On %s, %s shows which limit was reached.", p.host, p.log()))
}

// certificate reports the server's certificate that expires first, if it has expired or will soon.
func (e *evaluator) certificate(p process, certificates []Certificate) {
	known := slices.DeleteFunc(slices.Clone(certificates), func(c Certificate) bool { return c.NotAfter.IsZero() })
	if len(known) == 0 {
		return
	}
	first := slices.MinFunc(known, func(a, b Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	advice := fmt.Sprintf("On %s, replace that file and its key with a renewed pair, which the server takes within a minute; `dfs admin server ls` shows the dates of all servers.", p.host)
	if first.Managed {
		advice = fmt.Sprintf("The server has failed to renew it. On %s, find the cause with %s, remove it, and run %s.", p.host, p.log(), p.systemctl("restart"))
	}
	subject := fmt.Sprintf("The certificate %s of server %s", noBackticks(first.File), p.server)
	date := first.NotAfter.UTC().Format(time.DateOnly)
	switch left := first.NotAfter.Sub(e.Time); {
	case left <= 0:
		e.add(CertificateExpired, AtRisk, p.server, fmt.Sprintf("%s expired on %s, so clients refuse it.", subject, date), advice)
	case left < expiresSoon:
		e.add(CertificateExpiring, Healthy, p.server, fmt.Sprintf("%s expires in %s, on %s.", subject, Span(left.Seconds()), date), advice)
	}
}

// noBackticks replaces the backticks in text from elsewhere, because backticks mark commands in advice.
func noBackticks(text string) string { return strings.ReplaceAll(text, "`", "'") }
