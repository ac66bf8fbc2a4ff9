package sts

import (
	"encoding/xml"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	policy = `{"Statement":[{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::box/*"}]}`
	assume = "Action=AssumeRole&"
	web    = "Action=AssumeRoleWithWebIdentity&"
)

func TestParse(t *testing.T) {
	for body, want := range map[string]Request{
		"Action=GetCallerIdentity&Version=2011-06-15":         {Action: GetCallerIdentity},
		assume + "PolicyArns=&Tags=&ExternalId=x":             {Action: AssumeRole},
		assume + "DurationSeconds=900&RoleArn=any":            {Action: AssumeRole, Duration: 15 * time.Minute, RoleARN: "any"},
		assume + "DurationSeconds=43200":                      {Action: AssumeRole, Duration: 12 * time.Hour},
		assume + "RoleSessionName=a%2Bb@c":                    {Action: AssumeRole, SessionName: "a+b@c"},
		assume + "Policy=" + url.QueryEscape("\ufeff"+policy): {Action: AssumeRole, Policy: policy},
		web + "WebIdentityToken=%EF%BB%BFa.b.c%0D%0A":         {Action: AssumeRoleWithWebIdentity, Token: "a.b.c"},
	} {
		query, _ := url.ParseQuery(body)
		inBody, err := Parse(nil, body)
		inQuery, other := Parse(query, "")
		if err != nil || other != nil || inBody != want || inQuery != want {
			t.Errorf("%s: %+v, %v; in the query %+v, %v", body, inBody, err, inQuery, other)
		}
	}
}

func TestParseRefuses(t *testing.T) {
	for _, test := range []struct{ body, code, cause string }{
		{"", "MissingAction", "Action"},
		{"Action=%zz", "MalformedQueryString", "form"},
		{"Action=GetSessionToken", "InvalidAction", "GetSessionToken"},
		{assume + "Version=2010-05-08", "InvalidAction", version},
		{assume + "Action=GetCallerIdentity", "ValidationError", "two values"},
		{assume + "DurationSeconds=899", "ValidationError", "900 to 43200"},
		{assume + "DurationSeconds=43201", "ValidationError", "900 to 43200"},
		{assume + "DurationSeconds=1h", "ValidationError", "900 to 43200"},
		{assume + "PolicyArns.member.1.arn=a", "ValidationError", "managed policies"},
		{assume + "Tags.member.1.Key=a", "ValidationError", "Tags.member.1.Key"},
		{assume + "SerialNumber=a", "ValidationError", "SerialNumber"},
		{assume + "policy=" + url.QueryEscape(policy), "ValidationError", `"policy"`},
		{assume + "Policy=", "ValidationError", "0 bytes"},
		{assume + "Policy=" + url.QueryEscape(policy+strings.Repeat(" ", dfs.MaxSessionPolicy)), "ValidationError", "2048"},
		{assume + "Policy={", "MalformedPolicyDocument", ""},
		{assume + "RoleSessionName=a%0A", "ValidationError", "RoleSessionName"},
		{assume + "RoleSessionName=" + strings.Repeat("a", 65), "ValidationError", "RoleSessionName"},
		{assume + "RoleArn=" + strings.Repeat("a", maxRoleARN+1), "ValidationError", "RoleArn"},
		{assume + "WebIdentityToken=a.b.c", "ValidationError", "WebIdentityToken"},
		{web + "WebIdentityToken=%0A", "ValidationError", "empty"},
		{web + "WebIdentityToken=" + strings.Repeat("a", dfs.MaxJWT+1), "ValidationError", "16384"},
	} {
		_, err := Parse(nil, test.body)
		if err == nil || From("", err).Code != test.code || !strings.Contains(err.Error(), test.cause) {
			t.Errorf("%.80s: %v; want %s about %s", test.body, err, test.code, test.cause)
		}
	}
	if _, err := Parse(url.Values{"DurationSeconds": {"900"}}, assume+"DurationSeconds=901"); err == nil {
		t.Error("the query and the body may differ")
	}
}

func TestErrorsOfTheCluster(t *testing.T) {
	for code, want := range map[dfs.Code]string{
		dfs.OverQuota: "400 Throttling", dfs.Unavailable: "503 ServiceUnavailable", dfs.OverLimit: "503 ServiceUnavailable", dfs.Internal: "500 InternalFailure",
	} {
		got := From(AssumeRole, dfs.Errorf(code, "the cause"))
		if fmt.Sprint(got.Status, " ", got.Code) != want || got.Message != "the cause" {
			t.Errorf("%s: %d %v; want %s", code, got.Status, got, want)
		}
	}
}

// FuzzParse: what passes is within the bounds and has lost no policy, and a rejection is valid XML.
func FuzzParse(f *testing.F) {
	f.Add("Action=AssumeRole", "DurationSeconds=900&RoleSessionName=ci&Policy="+url.QueryEscape(policy))
	f.Add("X-Amz-Date=1", web+"WebIdentityToken=a.b.c&RoleArn=%00&PolicyArns=")
	f.Fuzz(func(t *testing.T, rawQuery, body string) {
		query, _ := url.ParseQuery(rawQuery)
		r, err := Parse(query, body)
		if err != nil {
			var document struct{ Error struct{ Code string } }
			if bad := xml.Unmarshal(From(r.Action, err).Document("id"), &document); bad != nil || document.Error.Code == "" {
				t.Errorf("%v: %v", err, bad)
			}
			return
		}
		form, _ := url.ParseQuery(body)
		if asked := query.Has("Policy") || form.Has("Policy"); asked != (r.Policy != "") {
			t.Errorf("a policy is asked for: %t; %+v", asked, r)
		}
		timely := r.Duration == 0 || minDuration <= r.Duration && (r.Duration <= maxDuration || r.Token != "" && r.Duration <= dfs.MaxProviderTTL)
		short := len(r.Policy) <= dfs.MaxSessionPolicy && len(r.Token) <= dfs.MaxJWT && len(r.SessionName) <= dfs.MaxSessionName && len(r.RoleARN) <= maxRoleARN
		if !timely || !short || (r.Token != "") != (r.Action == AssumeRoleWithWebIdentity) {
			t.Errorf("%+v", r)
		}
	})
}
