package s3

import (
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/idp"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestWebIdentityLastsUpToTheLimitOfItsProvider(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		provider := b.trust()
		token := provider.Token(idp.Claims{"sub": "job-1"})
		b.wantSTS("400 ValidationError", webIdentity, "WebIdentityToken", token, "DurationSeconds", "604800")
		_, err := admin.New(b.Operator).SetProvider(t.Context(), admin.Provider{Name: "ci", Issuer: provider.URL, Audience: idp.Audience, MaxTTL: 7 * 24 * time.Hour})
		check(t, err)
		issued := b.wantSTS("200", webIdentity, "WebIdentityToken", token, "DurationSeconds", "604800")
		if expires, err := time.Parse(time.RFC3339, issued.Field("Expiration")); err != nil || time.Until(expires) < 6*24*time.Hour {
			t.Errorf("%s, %v", issued, err)
		}
		b.wantSTS("400 ValidationError", webIdentity, "WebIdentityToken", token, "DurationSeconds", "604801")
	})
}

func TestSessionPolicyWithVariables(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		token := b.trust().Token(idp.Claims{"sub": "job-1", "preferred_username": "a*"})
		policy := statements(`"Effect":"Allow","Action":"s3:PutObject","Resource":["arn:aws:s3:::box/${jwt:preferred_username}/*","arn:aws:s3:::box/why${?}/*"]`)
		job := b.assume(webIdentity, "WebIdentityToken", token, "Policy", string(policy))
		job.want("200", "PUT", "/box/a%2A/k", nil)
		job.want("403 AccessDenied", "PUT", "/box/ab/k", nil)
		job.want("200", "PUT", "/box/why%3F/k", nil)
		job.want("403 AccessDenied", "PUT", "/box/whys/k", nil)
	})
}
