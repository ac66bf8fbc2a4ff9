package fsm

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// identity makes a command about providers, their users, or temporary credentials.
func (d *driver) identity(s *State) Command {
	name, group := fmt.Sprint("p", d.rng.IntN(2)), fmt.Sprint("g", d.rng.IntN(2))
	secret := access.Sealed{Text: "x", By: s.policy.InUse()}
	wanted := NewTemporary{ID: dfs.TemporaryID(d.rng.IntN(16)), Expires: s.clock + 1}
	rule := access.Rule{Group: group, Grants: []dfs.Grant{{Right: dfs.RightWrite, Path: d.path(1)}}}
	login := &LogIn{Provider: name, Claims: access.Claims{Subject: string(d.keyID()), Name: "n", Groups: []string{group}}, Key: "k0", Secret: secret, Credential: wanted}
	if p, err := s.Provider(name); err == nil {
		if key, err := s.UserFor(p, login.Claims); err == nil {
			login.Generation, login.Key = p.Generation, key.ID
		}
	}
	settings := dfs.ProviderSettings{Name: name, Issuer: group, ClientID: name}
	if d.chance(2) {
		settings.ClientID, settings.Audience = "", name
	}
	login.Claims.Profile = sometimes(d, 2, &access.Profile{Name: "N", GroupsOmitted: d.chance(2), ForPolicies: "sub=s"})
	all := []Command{
		&SetProvider{settings, secret}, &RemoveIdleWorkloads{}, &RemoveProvider{name}, &ResealProvider{name, "x", secret},
		&ChangeRule{name, rule, false}, &ChangeRule{name, rule, d.chance(2)}, login, login,
		&AssumeRole{wanted}, &EndTemporary{wanted.ID}, &ExpireTemporary{[]dfs.TemporaryID{wanted.ID}}, &DisableKey{d.keyID(), d.chance(4)},
	}
	return all[d.rng.IntN(len(all))]
}

const issuer = "https://id.example"

// identityRig is policyRig with the provider corp, whose group staff may write in /home/{user}.
func identityRig(t testing.TB) *rig { return identityRigAt(t, MaxLevel) }

func identityRigAt(t testing.TB, level uint64) *rig {
	r := policyRig(t)
	r.raiseTo(level)
	r.must(setProvider("corp", issuer))
	r.must(r.rule("staff", "", "write:/home/{user}"))
	return r
}

func setProvider(name, issuer string) *SetProvider {
	return &SetProvider{dfs.ProviderSettings{Name: name, Issuer: issuer, ClientID: name, Scopes: []string{"groups"}}, sealed}
}

func (r *rig) rule(group, subject string, granted ...string) *ChangeRule {
	return &ChangeRule{Provider: "corp", Rule: access.Rule{Group: group, Subject: subject, Grants: grants(r.t, granted...)}}
}

func (r *rig) newTemporary(session string) NewTemporary {
	return NewTemporary{ID: dfs.TemporaryID(r.index + 1), Expires: r.now.UnixMilli() + 1000, Name: "session", Policy: session, Buckets: r.path("/s3")}
}

// login makes the command as the leader does.
func (r *rig) login(sub, name string, groups ...string) *LogIn {
	c := r.loginAt("corp", access.Claims{Subject: sub, Name: name, Groups: groups})
	c.Key = cmp.Or(c.Key, "none")
	return c
}

func (r *rig) holder(issued Result) access.Caller {
	r.t.Helper()
	t := r.m.Freeze().Temporary(dfs.TemporaryID(issued.ID).String())
	if t == nil {
		r.t.Fatal("no credential was issued")
	}
	return t.Caller()
}

func (r *rig) wantGrants(id dfs.KeyID, want ...string) {
	r.t.Helper()
	if got := dfs.FormatGrants(r.m.Freeze().Key(id).Grants); !slices.Equal(got, want) {
		r.t.Errorf("%s has %q; want %q", id, got, want)
	}
}

func (r *rig) wantValid(by access.Caller, want bool) {
	r.t.Helper()
	if _, err := r.m.Freeze().As(by); (err == nil) != want {
		r.t.Errorf("credential of %s: %v; want it valid: %t", by.Key, err, want)
	}
}

func TestNoLoginTakesOverAKey(t *testing.T) {
	r := identityRig(t)
	r.key("corp.root", "admin")
	names := make(map[dfs.KeyID]bool)
	for sub, user := range [][2]string{
		{"alice", `corp\.alice`}, {"alice", `corp\.alice-[0-9a-f]{8}`}, {"root", `corp\.root-[0-9a-f]{8}`}, {"../ü x@y", `corp\.\.\.---x-y-[0-9a-f]{8}`},
		{strings.Repeat("n", 500), `corp\.n{50}-[0-9a-f]{8}`},
	} {
		id := r.holder(r.must(r.login(fmt.Sprint(sub), user[0], "staff"))).Key
		if !regexp.MustCompile("^"+user[1]+"$").MatchString(string(id)) || names[id] || !r.exists("/home/"+string(id)) {
			t.Errorf("%q is called %s, or has no directory", user[0], id)
		}
		names[id] = true
		r.wantGrants(id, "write:/home/"+string(id))
		if again := r.holder(r.must(r.login(fmt.Sprint(sub), "renamed", "staff"))).Key; again != id {
			t.Errorf("%s has become %s", id, again)
		}
	}
	r.wantGrants("corp.root", "admin")

	late := r.login("late", "carol", "staff")
	r.must(r.login("early", "carol", "staff"))
	r.refused(dfs.Conflict, late)

	// Under another issuer, the same subject is another person.
	before := r.holder(r.must(r.login("0", "alice", "staff")))
	stale := r.login("0", "alice", "staff")
	r.must(setProvider("corp", "https://other.example"))
	r.refused(dfs.Conflict, stale)
	r.wantValid(before, false)
	r.wantGrants("corp.alice")
	if id := r.holder(r.must(r.login("0", "alice", "staff"))).Key; names[id] {
		t.Errorf("a stranger has become %s", id)
	}
}

func TestGrantsFollowRules(t *testing.T) {
	r := identityRig(t)
	if r.must(r.login("job:a:1", "job")).ID != 0 || r.m.Freeze().Key("corp.job") != nil {
		t.Error("a login without a rule has created something")
	}
	r.must(r.login("job:a:1", "job", "staff", "later"))
	for pattern, matches := range map[string]bool{
		"*": true, "job:a:1": true, "job:*": true, "*:1": true, "job:*:1": true, "j*b*a*": true,
		"job:a": false, "ob:*": false, "*:a": false, "job:a:1*1": false, "*a*a*": false, "JOB:*": false,
	} {
		rule := r.rule("", pattern, "read:/pub")
		r.must(rule)
		if got := len(r.m.Freeze().Key("corp.job").Grants) == 2; got != matches {
			t.Errorf("%q matches: %t", pattern, got)
		}
		rule.Revoke = true
		r.must(rule)
		r.refused(dfs.NotFound, rule)
	}
	r.must(r.rule("later", "", "read:/later"))
	r.wantGrants("corp.job", "write:/home/corp.job")
	r.must(r.login("job:a:1", "job", "later"))
	r.wantGrants("corp.job", "read:/later")
	r.refused(dfs.Conflict, &ChangeGrants{ID: "corp.job", Given: grants(t, "admin")})

	var many []string
	for i := range 64 {
		many = append(many, fmt.Sprint("read:/", i))
	}
	r.refused(dfs.TooLarge, r.rule("", "job:*", many...)) // with the one that the user has
	r.wantGrants("corp.job", "read:/later")
}

func TestOnlyNewerClaimsChangeGroups(t *testing.T) {
	r := identityRig(t)
	login := func(issued uint64, groups ...string) *LogIn {
		c := r.login("1", "alice", groups...)
		c.Claims.Issued = issued
		return c
	}
	const home = "write:/home/corp.alice"
	r.must(login(1000, "staff"))
	r.must(login(999))
	silent := login(5000)
	silent.Claims.GroupsUnknown = true
	r.refused(dfs.Forbidden, silent)
	r.wantGrants("corp.alice", home)

	r.must(login(2000))
	r.m = restored(t, r.m)
	r.must(silent)
	r.must(login(1000, "staff"))
	r.wantGrants("corp.alice")
	r.must(login(3000, "staff"))
	r.wantGrants("corp.alice", home)

	live := login(2500) // the provider's clock is ahead
	live.Claims.Live = true
	r.must(live)
	r.must(login(3000, "staff"))
	r.wantGrants("corp.alice")
}

func TestWhatEndsTemporaryCredentials(t *testing.T) {
	for name, test := range map[string]struct {
		do         func(*rig)
		login, sts bool // stay valid
	}{
		"a snapshot":                {func(r *rig) { r.m = restored(r.t, r.m) }, true, true},
		"new settings":              {func(r *rig) { r.must(setProvider("corp", issuer)) }, true, true},
		"a rotation":                {func(r *rig) { r.must(&ResealKey{"app", r.m.Freeze().Key("app").Generation, sealed}) }, true, true},
		"a restore":                 {func(r *rig) { r.renewed(5) }, false, false},
		"the removal of a provider": {func(r *rig) { r.must(&RemoveProvider{"corp"}) }, false, true},
		"the renewal of a user":     {func(r *rig) { r.must(&RenewKey{"corp.alice", sealed}) }, false, true},
		"the renewal of a key":      {func(r *rig) { r.must(&RenewKey{"app", sealed}) }, true, false},
		"the removal of a maker":    {func(r *rig) { r.must(&RemoveKey{"corp.alice"}); r.m = restored(r.t, r.m) }, false, false},
		"disabling a maker":         {func(r *rig) { r.must(&DisableKey{"corp.alice", true}); r.m = restored(r.t, r.m) }, false, false},
		"a login after the secret was lost": {func(r *rig) {
			r.must(&UseSecret{Fingerprint: "f2", Previous: "f1", Lost: true})
			again := r.login("1", "alice", "staff")
			again.Lost, again.Secret.By = true, "f2"
			r.wantValid(r.holder(r.must(again)), true)
		}, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := identityRig(t)
			r.must(r.rule("staff", "", "own:/s3"))
			login := r.holder(r.must(r.login("1", "alice", "staff")))
			app := access.Caller{Key: "app", Generation: r.as(login, "", &AddKey{"app", sealed, dfs.Root, grants(t, "read:/s3")}).Index}
			sts := r.holder(r.as(app, "", &AssumeRole{r.newTemporary(policy("Allow - s3:* *"))}))
			test.do(r)
			r.wantValid(login, test.login)
			r.wantValid(sts, test.sts)
		})
	}
}

func TestWhoMayAssumeARole(t *testing.T) {
	r := identityRig(t)
	root := r.key("root", "admin")
	imported := func(id, session string, expires int64) access.Caller {
		added := r.must(&ImportKey{ID: "root", Buckets: r.path("/s3"), Add: []ImportedCredential{{id, sealed, session, expires}}})
		return access.Caller{Key: "root", Generation: added.Index, Credential: id}
	}
	for _, by := range []access.Caller{
		{}, stranger, r.holder(r.as(root, "", &AssumeRole{r.newTemporary("")})), r.holder(r.must(r.login("1", "alice", "staff"))),
		imported("EXPIRES", "", 1<<50), imported("NARROW", policy("Allow - * *"), 0),
	} {
		r.as(by, dfs.Forbidden, &AssumeRole{r.newTemporary("")})
	}
	r.as(imported("PLAIN", "", 0), "", &AssumeRole{r.newTemporary("")})
}

// TestNoCredentialExceedsItsKey compares random requests of a key and of its temporary credentials,
// under random grants and policies that also change after the credential was issued.
func TestNoCredentialExceedsItsKey(t *testing.T) {
	d := newDriver(t, nil)
	somePolicy := func(principal string) string {
		statement := func() string {
			return fmt.Sprint(d.word("Allow Allow Deny"), " ", principal, " ", d.word("s3:* s3:GetObject s3:PutObject s3:DeleteObject s3:ListBucket"), " ", d.word("b b/* b* b/open/* b/secret/*"))
		}
		return policy(statement(), statement())
	}
	someGrants := func() []dfs.Grant {
		return grants(t, d.word("admin own:/s3 write:/s3/b read:/s3/b/open add:/s3/b buckets:/s3 metrics backup:/"))
	}
	allowed, narrowed := 0, 0
	for range 300 {
		r := identityRig(t)
		key := access.Caller{Key: "ann", Generation: r.must(&AddKey{"ann", sealed, dfs.Root, someGrants()}).Index}
		session := sometimes(d, 2, somePolicy("-"))
		temporary := r.holder(r.as(key, "", &AssumeRole{r.newTemporary(session)}))
		r.must(&ImportKey{ID: "ann", Buckets: r.path("/s3"), Policy: new(sometimes(d, 2, somePolicy("-")))})
		r.must(r.setting(iam.SettingPolicy, sometimes(d, 2, somePolicy(d.word("ann *")))))
		if d.chance(3) {
			r.must(&ChangeGrants{"ann", r.m.Freeze().Key("ann").Grants, someGrants()})
		}
		byKey, byCredential := r.view(key), r.view(temporary)
		for range 40 {
			name := d.word("open/f secret/f open/new other")
			file := r.path("/s3/b/" + name)
			commands := []Command{
				r.putWith("/s3/b", name), r.empty(file.String(), true), &DeleteObject{ObjectRef: r.keyRef(name)}, &Delete{Path: file.Parent(), Recursive: true},
				r.move(file.String(), "/s3/b/open/moved"), r.setting(iam.SettingPolicy, ""), &CreateBucket{Path: r.path("/s3/new")}, &AddKey{ID: "more"}, &RemoveProvider{"corp"},
			}
			choice := d.rng.IntN(len(commands) + 2)
			may := func(v View) bool {
				var err error
				switch choice - len(commands) {
				case 0:
					_, err = v.Object(r.keyRef(name))
				case 1:
					_, err = v.Objects(r.path("/s3/b"), tree.ObjectQuery{Prefix: name[:5]}, func(Object) bool { return true })
				default:
					err = v.Permit(commands[choice])
				}
				return err == nil
			}
			keyMay, credentialMay := may(byKey), may(byCredential)
			if credentialMay && !keyMay || session == "" && credentialMay != keyMay {
				t.Fatalf("request %d for %s: the key may: %t; its credential with the session policy %q may: %t", choice, name, keyMay, session, credentialMay)
			}
			if credentialMay {
				allowed++
			} else if keyMay {
				narrowed++
			}
		}
	}
	if allowed < 200 || narrowed < 200 {
		t.Errorf("%d requests were allowed, and %d refused by a session policy alone", allowed, narrowed)
	}
}

// fillWithCredentials gives four keys their shares. Policies take what their bound allows.
func fillWithCredentials(r *rig, session string) (keys []access.Caller) {
	size := 0
	for k := range 4 {
		keys = append(keys, r.key(dfs.KeyID(fmt.Sprint("key", k))))
		for range access.MaxTemporary / 4 {
			wanted := r.newTemporary("")
			wanted.Name = strings.Repeat("n", dfs.MaxSessionName)
			if size += len(session); size <= 32<<20 {
				wanted.Policy = session
			}
			if _, err := r.applyAsked(RequestInfo{By: keys[k]}, &AssumeRole{wanted}); err != nil {
				r.t.Fatal(err)
			}
		}
	}
	return keys
}

func TestBoundsOfIdentity(t *testing.T) {
	r := identityRig(t)
	for i := range 7 {
		r.must(setProvider(fmt.Sprint("p", i), issuer))
	}
	r.refused(dfs.TooLarge, setProvider("ninth", issuer))
	twin := setProvider("p0", issuer)
	twin.Settings.ClientID = "corp"
	r.refused(dfs.Exists, twin)
	for i := range access.MaxRules - 1 {
		r.must(r.rule(fmt.Sprint("g", i), "", "metrics"))
	}
	r.refused(dfs.TooLarge, r.rule("more", "", "metrics"))

	keys := fillWithCredentials(r, "")
	r.as(keys[0], dfs.OverQuota, &AssumeRole{r.newTemporary("")})
	all := r.view(keys[1]).Temporary(func(*access.Temporary) bool { return true })
	r.must(&ExpireTemporary{[]dfs.TemporaryID{all[0].ID, all[1].ID}})
	r.as(keys[0], dfs.OverQuota, &AssumeRole{r.newTemporary("")}) // its share
	r.as(keys[1], "", &AssumeRole{r.newTemporary("")})
	r.as(keys[1], "", &AssumeRole{r.newTemporary("")})

	twice := r.login("1", "alice", "staff")
	twice.Credential.ID = all[2].ID
	if _, err := r.apply(twice); dfs.CodeOf(err) != dfs.Conflict || r.m.Freeze().Key("corp.alice") != nil {
		t.Errorf("a login that gets no credential: %v, or it has created its key", err)
	}

	// The table is full, and each other key has its reserve.
	fifth := r.key("fifth")
	for range 4 {
		r.must(r.login("1", "alice", "staff"))
		r.as(fifth, "", &AssumeRole{r.newTemporary("")})
	}
	r.as(fifth, dfs.OverQuota, &AssumeRole{r.newTemporary("")})
	if _, err := r.apply(r.login("1", "alice", "staff")); dfs.CodeOf(err) != dfs.OverQuota {
		t.Errorf("a login beyond the reserve: %v", err)
	}
	if n := restored(t, r.m).Freeze().keys.CountTemporary(); n != access.MaxTemporary+8 {
		t.Errorf("a snapshot has %d credentials", n)
	}
}

func TestOneKeyCannotTakeAllRoomForSessionPolicies(t *testing.T) {
	r := identityRig(t)
	busy, other := r.key("busy"), r.key("other")
	largest := policy("Allow - s3:GetObject b/PAD")
	largest = strings.Replace(largest, "PAD", strings.Repeat("p", dfs.MaxSessionPolicy-len(largest)+len("PAD")), 1)
	for range 32 << 20 / dfs.MaxSessionPolicy {
		if _, err := r.applyAsked(RequestInfo{By: busy}, &AssumeRole{r.newTemporary(largest)}); err != nil {
			t.Fatal(err)
		}
	}
	for range 4 {
		r.as(other, "", &AssumeRole{r.newTemporary(largest)})
	}
	r.as(other, dfs.OverQuota, &AssumeRole{r.newTemporary(largest)})
	r.as(other, "", &AssumeRole{r.newTemporary("")})
}

// BenchmarkTemporaryCredentials reports the memory of a full table.
func BenchmarkTemporaryCredentials(b *testing.B) {
	statements := slices.Repeat([]string{"Allow - s3:GetObject bucket/prefix/*"}, 20)
	for name, session := range map[string]string{"no policies": "", "32 MiB of policies": policy(statements...)} {
		b.Run(name, func(b *testing.B) {
			heap := func() float64 {
				var stats runtime.MemStats
				runtime.GC()
				runtime.ReadMemStats(&stats)
				return float64(stats.HeapAlloc)
			}
			for b.Loop() {
				r := identityRig(b)
				before := heap()
				keys := fillWithCredentials(r, session)
				used := heap() - before
				if n := len(r.view(keys[3]).Temporary(func(*access.Temporary) bool { return true })); n != access.MaxTemporary/4 {
					b.Fatalf("the last key has %d credentials", n)
				}
				b.ReportMetric(used, "heap-bytes")
				b.ReportMetric(used/access.MaxTemporary, "bytes/credential")
			}
		})
	}
}

// The golden snapshot of level 8 is older than these sections, and never changes.
func TestGoldenIdentity(t *testing.T) {
	const file = "testdata/level-8/identity.tar"
	r := identityRigAt(t, IdentityLevel)
	workloads := dfs.ProviderSettings{Name: "ci", Issuer: issuer, Audience: "dfs", CA: "ca", JWKS: "{}", NameClaim: "sub", GroupsClaim: "groups", MaxTTLSeconds: 60}
	r.must(&SetProvider{Settings: workloads})
	r.must(r.rule("", "a*", "read:/pub"))
	dated := r.login("ab", "alice", "staff")
	dated.Claims.Issued = 1000
	login := r.holder(r.must(dated))
	assumed := r.holder(r.as(r.key("app"), "", &AssumeRole{r.newTemporary(policy("Allow - s3:GetObject b/*"))}))
	r.must(&DisableKey{"app", true})
	want := r.m.Freeze()
	got := storedState(t, file, want)
	picture := func(s *State) []any {
		return []any{s.Providers(), s.Key(login.Key), s.Key("app"), s.Temporary(login.Credential), s.Temporary(assumed.Credential)}
	}
	if !reflect.DeepEqual(picture(got), picture(want)) {
		t.Errorf("%s is read as %+v", file, picture(got))
	}
}

func TestWhichChangesEndAllTickets(t *testing.T) {
	r := identityRig(t)
	issue := func(login bool) dfs.TemporaryID {
		c := r.login("1", "ann", "staff")
		c.Login = login
		return dfs.TemporaryID(r.must(c).ID)
	}
	r.must(&SetWebhook{Name: "hook", URL: "http://hook"})
	deny := r.setting(iam.SettingPolicy, policy("Deny * s3:GetObject b/*"))
	denyKey := &ImportKey{ID: "new", Secret: &sealed, Buckets: r.path("/s3"), Policy: new(policy("Deny - s3:* *"))}
	for i, step := range []struct {
		command Command
		ends    bool
	}{
		{&EndTemporary{issue(true)}, true},
		{&EndTemporary{issue(false)}, false},
		{&ExpireTemporary{[]dfs.TemporaryID{issue(true), issue(false)}}, true},
		{&ExpireTemporary{[]dfs.TemporaryID{issue(false), 1 << 40}}, false},
		{deny, true},
		{deny, false},
		{r.setting(iam.SettingBlock, "1111"), true},
		{r.setting(iam.SettingNotifications, someRule), false},
		{denyKey, false},
		{denyKey, false},
		{&ImportKey{ID: "new", Buckets: dfs.Root, Policy: new("")}, true},
	} {
		before := r.m.Policy().Epoch
		if r.must(step.command); (r.m.Policy().Epoch >= before+2) != step.ends {
			t.Errorf("step %d, %+v: the epoch went from %d to %d", i, step.command, before, r.m.Policy().Epoch)
		}
	}
}
