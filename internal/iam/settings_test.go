package iam

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestMalformedSettingsAreRefused(t *testing.T) {
	good := allow + toAll + getting + inB
	rule := func(id, kind, arn, events string) string {
		return fmt.Sprintf(`{"id":%q,"kind":%q,"arn":%q,"events":[%s]}`, id, kind, arn, events)
	}
	hook, created := WebhookARN("hook"), `"s3:ObjectCreated:*"`
	for _, c := range []struct {
		setting     Setting
		text, cause string
	}{
		{SettingPolicy, `{"Statements":[{` + good + `}]}`, "no element of a policy"},
		{SettingPolicy, document(toAll + getting + inB), "has no Effect"},
		{SettingPolicy, document(deny + toAll + inB), "has no Action"},
		{SettingPolicy, document(deny + toAll + `"Action":"s3:*"`), "has no Resource"},
		{SettingPolicy, document(deny + `"Principal":{"AWS":["ann",null]},` + getting + inB), "must be a string"},
		// Ignoring any of these conditions would allow more than was meant.
		{SettingPolicy, document(good + `,"Condition":[{"Bool":{"aws:SecureTransport":true}}]`), "must be an object"},
		{SettingPolicy, document(good + `,"Condition":{"IpAddress":"10.0.0.0/8"}`), "compares nothing"},
		{SettingPolicy, document(good + `,"Condition":{"IpAddress":{"aws:SourceIp":[]}}`), "one or more"},
		{SettingPolicy, document(good + `,"Condition":{"DateLessThan":{"aws:CurrentTime":"2030-02-30"}}`), "cannot compare"},
		{SettingPolicy, document(good + `,"Condition":{"BinaryEquals":{"aws:UserAgent":"mc/1!"}}`), "base64"},
		{SettingACL, ":public", "neither a canned ACL"},
		{SettingACL, ":READ=ann,DELETE=ann", "neither a canned ACL"},
		{SettingACL, ":READ=", "neither a canned ACL"},
		{SettingACL, ":" + strings.Repeat("READ=ann,", MaxGrants) + "READ=bob", "at most 100 grants"},
		{SettingACL, "ann:private", "cannot change its owner"},
		{SettingOwnership, "bucketownerenforced", "is none of"},
		{SettingNotifications, "[" + rule("r", "Queue", "arn:aws:sqs:us-east-1:1:queue", created) + "]", "names no webhook"},
		{SettingNotifications, "[" + rule("r", "Mail", hook, created) + "]", "a kind and an event"},
		{SettingNotifications, "[" + rule("r", "Queue", hook, "") + "]", "a kind and an event"},
		{SettingNotifications, "[" + rule("r", "Queue", hook, created) + "," + rule("r", "Topic", hook, created) + "]", "an ID of its own"},
		{SettingNotifications, "[" + rule(strings.Repeat("r", maxRuleID+1), "Queue", hook, created) + "]", "an ID of its own"},
		{"website", "", "no setting"},
	} {
		b := Bucket{Name: "b"}
		if err := b.Set(c.setting, c.text); dfs.CodeOf(err) != dfs.Invalid || !strings.Contains(err.Error(), c.cause) {
			t.Errorf("%s %.200s: %v; want %q", c.setting, c.text, err, c.cause)
		}
	}
	if _, err := ParseKeyPolicy(document(good)); dfs.CodeOf(err) != dfs.Invalid || !strings.Contains(err.Error(), "names no Principal") {
		t.Errorf("the policy of a bucket on a key: %v", err)
	}
}

func TestCannedACLsNameTheOwnerOfTheBucketOnce(t *testing.T) {
	for acl, want := range map[string][]Grant{
		"ann:bucket-owner-read":         {{FullControl, "ann"}, {Read, "bob"}},
		"ann:bucket-owner-full-control": {{FullControl, "ann"}, {FullControl, "bob"}},
		"bob:bucket-owner-read":         {{FullControl, "bob"}},
		":bucket-owner-read":            {{FullControl, "bob"}},
	} {
		parsed, err := ParseACL(acl)
		if got := parsed.Expand("bob"); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %v, %v; want %v", acl, got, err, want)
		}
	}
}

func TestWhatTheACLOfAnObjectAllows(t *testing.T) {
	b := Bucket{Name: "b", Owner: "bob", Ownership: ObjectWriter}
	for _, c := range []struct {
		acl, principal, action string
		want                   bool
	}{
		{"ann:READ=cy", "ann", PutObjectACL, true}, // an owner cannot lock itself out
		{"ann:READ=cy", "ann", "s3:GetObjectAcl", true},
		{"ann:READ=cy", "ann", GetObject, false},
		{"ann:READ=cy", "cy", GetObject, true},
		{"ann:READ=cy", "cy", PutObjectACL, false},
		{":READ=cy", "", PutObjectACL, false}, // no name is not the name of the owner
		{"ann:bucket-owner-full-control", "", GetObject, false},
	} {
		object, err := dfs.NewAttributes(map[string]string{dfs.AttrACL: c.acl})
		if got := b.ACLAllows(c.principal, c.action, object, true); err != nil || got != c.want {
			t.Errorf("%s, %s by %q: %t, %v", c.acl, c.action, c.principal, got, err)
		}
	}
}
