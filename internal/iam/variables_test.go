package iam

import (
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func claimsOf(pairs ...string) Claims {
	return NewClaims(func(name string) string {
		if at := slices.Index(pairs, name); at >= 0 {
			return pairs[at+1]
		}
		return ""
	})
}

// Each statement is asked as an allow and as a deny. Where a claim is unknown, only the deny applies.
func TestVariables(t *testing.T) {
	const no, maybe, yes = 0, 1, 2
	on := func(pattern string) string { return `"Resource":"arn:aws:s3:::b/` + pattern + `"` }
	when := func(condition string) string { return inB + `,"Condition":{` + condition + `}` }
	get := func(key string, claims ...string) Request {
		return Request{Principal: "ann", Action: GetObject, Resource: "b/" + key, Below: strings.HasSuffix(key, "/"), Claims: claimsOf(claims...)}
	}
	unknown := func(key string) Request {
		r := get(key)
		r.ClaimsUnknown = true
		return r
	}
	home := on("${jwt:preferred_username}/*")
	for i, c := range []struct {
		statement string
		request   Request
		want      int
	}{
		{on("why${?}/*"), get("why?/a"), yes},
		{on("why${?}/*"), get("whys/a"), no},
		{on("why${?}/*"), get("why\xff/a"), no},
		{on("why${?}/a"), get("why?/"), maybe},
		{on("why${?}/a"), get("whys/"), no},
		{on("a${*}"), get("a*"), yes},
		{on("a${*}"), get("ab"), no},
		{on("*${*}z"), get("a*b*z"), yes},
		{on("a/${*}"), get("a/"), maybe},
		{on("${$}{aws:username}"), get("${aws:username}"), yes},
		{on("${$}{aws:username}"), get("ann"), no},
		{home, get("alice/f", "preferred_username", "alice"), yes},
		{home, get("bob/f", "preferred_username", "alice"), no},
		{home, get("bob/f", "preferred_username", "*"), no},
		{home, get("bob/f", "preferred_username", "b?b"), no},
		{home, get("*/f", "preferred_username", "*"), yes},
		{home, get("ann/f", "preferred_username", "${aws:username}"), no},
		{home, get("bob/private/f", "preferred_username", "bob/private"), no},
		{home, get("/f"), no},
		{home, unknown("alice/f"), maybe},
		{on("home/${jwt:sub}/*"), unknown("other/f"), no},
		{on("${jwt:sub}/*"), get("repo:acme/app/f", "sub", "repo:acme/app"), yes},
		{`"Not` + home[1:], get("alice/f", "preferred_username", "alice"), no},
		{`"Not` + home[1:], get("alice/f"), yes},
		{`"Not` + home[1:], unknown("alice/f"), maybe},
		{when(`"StringLike":{"jwt:email":"*@example.com"}`), get("f", "email", "a@example.com"), yes},
		{when(`"StringLike":{"jwt:email":"*@example.com"}`), get("f"), no},
		{when(`"StringLike":{"jwt:email":"*@example.com"}`), unknown("f"), maybe},
		{when(`"StringEquals":{"jwt:name":"a${*}"}`), get("f", "name", "a*"), yes},
		{when(`"StringEqualsIgnoreCase":{"jwt:name":"A${?}"}`), get("f", "name", "a?"), yes},
		{when(`"StringLike":{"jwt:name":"a${*}"}`), get("f", "name", "ab"), no},
		{when(`"StringNotEquals":{"aws:username":"${jwt:name}"}`), unknown("f"), maybe},
	} {
		allowing := mustParse(t, allow+toAll+getting+c.statement)
		denying := mustParse(t, deny+toAll+getting+c.statement)
		if allows, denies := allowing.Allows(&c.request), denying.Denies(&c.request); allows != (c.want == yes) || denies != (c.want != no) {
			t.Errorf("%d: %s for %+v allows: %t; denies: %t", i, c.statement, c.request, allows, denies)
		}
		if CheckWithoutClaims(SettingPolicy, allowing.String()) == nil {
			t.Errorf("%d: level 8 accepts %s", i, c.statement)
		}
	}
}

func TestUnknownVariablesAreRefused(t *testing.T) {
	for _, variable := range []string{"${jwt:groups}", "${jwt:}", "${jwt:sub", "${}", "${**}", "${${*}}"} {
		_, err := ParseKeyPolicy(document(allow + getting + `"Resource":"arn:aws:s3:::b/` + variable + `"`))
		if dfs.CodeOf(err) != dfs.Invalid || !strings.Contains(err.Error(), "preferred_username") {
			t.Errorf("%s: %v; want the list of variables", variable, err)
		}
	}
}

func TestClaimsFitTheirBound(t *testing.T) {
	longest := NewClaims(func(string) string { return strings.Repeat("%", dfs.MaxClaimValue) })
	if len(longest) > MaxClaims {
		t.Errorf("claims can have %d bytes", len(longest))
	}
}
