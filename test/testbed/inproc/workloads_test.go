package inproc_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/idp"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// withJobs runs a test in virtual time, on a cluster whose provider ci gives each environment a directory.
func withJobs(t *testing.T, test func(f *federated)) {
	virtual.Parallel(t, func(t *testing.T) {
		provider := idp.Start(t)
		f := &federated{T: t, provider: provider}
		f.cluster, f.operator = inproc.Run(t, 1, 0)
		f.admin = admin.New(f.operator)
		f.must(f.admin.SetProvider(t.Context(), admin.Provider{Name: "ci", Issuer: provider.URL, Audience: idp.Audience, GroupsClaim: "environment"}))
		for _, name := range []string{"review", "production"} {
			f.must(f.admin.GrantRule(t.Context(), "ci", admin.Rule{Group: name, Grants: []string{"write:/" + name}}))
		}
		test(f)
	})
}

func (f *federated) job(sub, environment string, ttl time.Duration) admin.Issued {
	f.Helper()
	issued, err := f.admin.LoginWithToken(f.Context(), f.provider.Token(idp.Claims{"sub": sub, "environment": environment}), ttl)
	f.must(nil, err)
	return issued
}

func TestJobsHaveTheirOwnRightsAndLeaveNothing(t *testing.T) {
	withJobs(t, func(f *federated) {
		first := f.job("main", "review", time.Minute)
		review := inproc.ClientWith(f.T, f.cluster, first.Text)
		deploy := inproc.ClientWith(f.T, f.cluster, f.job("main", "production", time.Minute).Text)
		f.must(nil, deploy.Mkdir(f.Context(), "/production/a"))
		f.must(nil, review.Mkdir(f.Context(), "/review/a"))
		f.expect("the review job", dfs.NotFound, review.Mkdir(f.Context(), "/production/b"))
		who, err := admin.New(review).Whoami(f.Context(), admin.Current)
		f.must(nil, err)
		if !slices.Equal(who.Key.Grants, []string{"write:/review"}) || !slices.Equal(first.User.Groups, []string{"review"}) || !who.User.Workload {
			f.Errorf("the review job is %+v, %+v; at first %+v", who.Key, who.User, first.User)
		}
		_, err = admin.New(review).TemporaryCredentials(f.Context(), f.job("other", "review", time.Minute).Key)
		f.expect("the credentials of another key", dfs.NotFound, err)

		time.Sleep(time.Minute)
		virtual.Eventually(f.T, "the workloads are removed", func() bool {
			keys, err := f.admin.Keys(f.Context())
			return err == nil && len(keys) == 0
		})
	})
}

func TestAClientGoesOnWithTheNextLogin(t *testing.T) {
	withJobs(t, func(f *federated) {
		var latest atomic.Pointer[string]
		signIn := func(sub, environment string) { latest.Store(new(f.job(sub, environment, time.Minute).Text)) }
		signIn("main", "review")
		config := f.cluster.ClientConfig()
		config.Credential, config.LatestLogin = *latest.Load(), func() string { return *latest.Load() }
		c := inproc.NewClient(f.T, config)

		time.Sleep(40 * time.Second)
		signIn("main", "review")
		time.Sleep(40 * time.Second)
		f.must(c.Stat(f.Context(), "/review"))

		signIn("main", "production")
		time.Sleep(5 * time.Second)
		_, err := c.Stat(f.Context(), "/production")
		f.expect("with the rights of another job", dfs.NotFound, err)
		signIn("other", "review")
		time.Sleep(40 * time.Second)
		f.expect("as another subject", dfs.Unauthenticated, f.whoami(c))

		signIn("main", "review") // too late, and yet
		time.Sleep(5 * time.Second)
		f.must(c.Stat(f.Context(), "/review"))
	})
}

func TestAFullTableIsAPromptRefusal(t *testing.T) {
	withJobs(t, func(f *federated) {
		owner := admin.New(inproc.ClientWith(f.T, f.cluster, inproc.NewKey(f.T, f.operator, "owner", "own:/team")))
		for i := range 256 {
			f.must(owner.AddKey(f.Context(), admin.Key{ID: fmt.Sprint("made", i)}))
		}
		_, err := owner.AddKey(f.Context(), admin.Key{ID: "more"})
		if client.CodeOf(err) != client.ErrOverLimit || !strings.HasPrefix(err.Error(), "a cluster has at most") {
			f.Errorf("one key too many: %v", err)
		}
	})
}

func TestPeopleAreFoundAndOnlyAnOverageKeepsTheirGroups(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		f := federate(t, 1)
		withToken := func(claims idp.Claims) error {
			claims["sub"], claims["aud"] = "carol", idp.ClientID
			_, err := f.admin.LoginWithToken(t.Context(), f.provider.Token(claims), 0)
			return err
		}
		_, carol := f.staff("carol")
		f.must(nil, withToken(idp.Claims{"groups": "staff", "name": "Carol Example", "email": "carol@example.com"}))
		keys, err := f.admin.Keys(t.Context())
		f.must(nil, err)
		if user := keys[0].User; user.Name != "Carol Example" || user.Email != "carol@example.com" || user.EmailVerified || user.LastLogin.IsZero() {
			t.Errorf("the list has %+v", user)
		}

		if err := withToken(idp.Claims{"hasgroups": true}); err == nil || !strings.Contains(err.Error(), "too many groups") {
			t.Errorf("overage: %v", err)
		}
		f.must(carol.Stat(t.Context(), "/home/corp.carol"))
		if _, err := f.signIn("carol", "carol"); err == nil || !strings.Contains(err.Error(), `has sent no claim "groups"`) {
			t.Errorf("no claim for groups: %v", err)
		}
		_, err = carol.Stat(t.Context(), "/home/corp.carol")
		f.expect("after she has left her last group", dfs.NotFound, err)
	})
}
