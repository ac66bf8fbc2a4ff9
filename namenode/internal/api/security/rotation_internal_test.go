package security

import (
	"crypto/x509"
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
)

// The rejection comes exactly when the next chain would no longer reach the first CA.
func TestFirstCALastsUntilTheRotationThatIsRefused(t *testing.T) {
	parse := func(der []byte, err error) *x509.Certificate {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		certificate, err := x509.ParseCertificate(der)
		if err != nil {
			t.Fatal(err)
		}
		return certificate
	}
	policy, inUse := new(access.Policy), credential.NewSecret()
	use := func(signer, next credential.Secret) {
		command, err := useCommand(signer, next, policy.InUse())
		if err == nil {
			policy, err = policy.Use(access.Secret{Fingerprint: command.Fingerprint, Certificate: command.Certificate}, command.Previous, false)
		}
		if err != nil {
			t.Fatal(err)
		}
		inUse = next
	}
	check := func(request protocol.RotateRequest) error {
		request.Old = policy.InUse()
		return (&rotation{Security: New(Config{Self: &member.Self{InServer: true}}), request: request}).checkCluster(policy)
	}
	use(inUse, inUse)
	first := x509.NewCertPool()
	first.AddCert(parse(inUse.Endorse(inUse)))

	for rotations := 1; rotations <= 9; rotations++ {
		rejection := check(protocol.RotateRequest{})
		if (rejection != nil) != (rotations > 7) || rejection != nil && !strings.Contains(rejection.Error(), "--expire-oldest") {
			t.Fatalf("rotation %d: %v", rotations, rejection)
		}
		if check(protocol.RotateRequest{ExpireOldest: true}) != nil || check(protocol.RotateRequest{NewCA: true}) != nil {
			t.Fatalf("rotation %d is refused in spite of its flag", rotations)
		}
		use(inUse, credential.NewSecret())
		issued, err := credential.Issuer{Secrets: []credential.Secret{inUse}, Now: time.Now()}.Issue(credential.Identity{Role: "gateway", ID: "server"}, "host1")
		leaf, chain := parse(issued.Certificate[0], err), x509.NewCertPool()
		for _, text := range chainOf(policy) {
			chain.AddCert(parse(base64.StdEncoding.DecodeString(text)))
		}
		if _, err := leaf.Verify(x509.VerifyOptions{Roots: first, Intermediates: chain}); (err == nil) != (rejection == nil) {
			t.Fatalf("after rotation %d the first CA gives: %v", rotations, err)
		}
	}
	next := credential.NewSecret()
	use(next, next)
	if err := check(protocol.RotateRequest{}); err != nil || len(chainOf(policy)) != 0 {
		t.Errorf("after a new CA: %v, and a chain of %d", err, len(chainOf(policy)))
	}
}

func TestOfferIsWithdrawnUnlessItWasProposed(t *testing.T) {
	policy := &access.Policy{Secrets: []access.Secret{{Fingerprint: "old"}}}
	for name, test := range map[string]struct {
		offer       offer
		requestedAt time.Time
		stays       bool
	}{
		"driven":    {offer{replaces: "old"}, time.Now(), true},
		"abandoned": {offer{replaces: "old"}, time.Time{}, false},
		"undecided": {offer{replaces: "old", proposed: true}, time.Time{}, true},
		"overtaken": {offer{replaces: "older", proposed: true}, time.Now(), false},
	} {
		v := &servers{offer: &test.offer, requestedAt: test.requestedAt}
		if stays := v.currentOffer(policy) != nil; stays != test.stays {
			t.Errorf("%s: stays %t", name, stays)
		}
	}
}
