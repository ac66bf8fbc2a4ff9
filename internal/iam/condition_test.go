package iam

import (
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestOperatorsAndKeys(t *testing.T) {
	now := time.Date(2030, 1, 31, 12, 0, 0, 0, time.UTC)
	const connection Context = "address=10.0.0.1&tls=true"
	older := connection.With(Operation, "PutObject").With("x-amz-tagging", "a=1&b=2")
	current := older.With(Revision, "2").With(MaxKeys, "10").With(UserAgent, "mc/1")
	retention := &dfs.ObjectLock{Mode: dfs.Compliance, Until: now.Add(90*24*time.Hour + time.Minute).UnixMilli()}
	requests := []Request{{Context: current.At(now), Lock: retention}, {Context: older.At(now), Lock: new(dfs.ObjectLock)}, {Context: connection.At(now)}, {Context: connection.At(now).Basic()}}
	// Each letter is for a request: by S3, by S3 at an older gateway, by another protocol, and that at level 7.
	for condition, want := range map[string]string{
		`"StringEquals":{"s3:x-amz-acl":"public-read"}`:                         "nnn?",
		`"Null":{"s3:x-amz-server-side-encryption":true}`:                       "yyy?",
		`"NumericEquals":{"s3:max-keys":[9,"10.0"]}`:                            "y?n?",
		`"NumericNotEquals":{"s3:max-keys":10}`:                                 "n?y?",
		`"NumericLessThan":{"s3:max-keys":10}`:                                  "n?n?",
		`"NumericLessThanEqualsIfExists":{"s3:max-keys":10}`:                    "y?y?",
		`"NumericLessThan":{"aws:UserAgent":1}`:                                 "??n?",
		`"NumericGreaterThanEquals":{"s3:TlsVersion":1.2}`:                      "yyyy",
		`"NumericGreaterThan":{"s3:object-lock-remaining-retention-days":90}`:   "ynnn",
		`"NumericGreaterThan":{"s3:object-lock-remaining-retention-days":91}`:   "nnnn",
		`"StringEquals":{"s3:object-lock-mode":"COMPLIANCE"}`:                   "ynnn",
		`"DateLessThan":{"s3:object-lock-retain-until-date":"2030-06"}`:         "ynnn",
		`"DateEquals":{"aws:CurrentTime":"2030-01-31T13:00+01:00"}`:             "yyyy",
		`"DateGreaterThan":{"aws:EpochTime":"2030-02-01"}`:                      "nnnn",
		`"DateNotEquals":{"aws:CurrentTime":1}`:                                 "yyyy",
		`"BinaryEquals":{"aws:UserAgent":"bWMvMQ=="}`:                           "y?n?",
		`"ArnLike":{"aws:PrincipalArn":"arn:aws:iam::*:user/a*"}`:               "yyyy",
		`"ArnNotEquals":{"aws:PrincipalArn":"arn:*:user/ann"}`:                  "yyyy",
		`"ForAllValues:StringEquals":{"s3:RequestObjectTagKeys":["a","b","c"]}`: "yyy?",
		`"ForAllValues:StringEquals":{"s3:RequestObjectTagKeys":"a"}`:           "nny?",
		`"ForAnyValue:StringEquals":{"s3:RequestObjectTagKeys":"b"}`:            "yyn?",
		`"ForAnyValue:StringNotEquals":{"s3:RequestObjectTagKeys":"a"}`:         "yyn?",
		`"ForAllValues:StringNotLike":{"s3:RequestObjectTagKeys":"b*"}`:         "nny?",
	} {
		rest := toAll + `"Action":"s3:PutObject",` + inB + `,"Condition":{` + condition + `}`
		p, got := mustParse(t, allow+rest, deny+rest), ""
		for _, r := range requests {
			r.Principal, r.Action, r.Resource = "ann", PutObject, "b/k"
			got += map[[2]bool]string{{true, true}: "y", {false, false}: "n", {false, true}: "?"}[[2]bool{p.Allows(&r), p.Denies(&r)}]
		}
		if got != want {
			t.Errorf("%s: %s; want %s", condition, got, want)
		}
		if err := CheckBasic(SettingPolicy, p.String()); (err == nil) != strings.Contains(condition, "x-amz-") {
			t.Errorf("%s at level 7: %v", condition, err)
		}
	}
}

func TestForAllValuesKeepsNoStrangerOut(t *testing.T) {
	if !mustParse(t, allow+toAll+getting+inB+`,"Condition":{"ForAllValues:StringEquals":{"aws:username":"ann"}}`).Public() {
		t.Error("it holds for a caller without a name, and must count as public")
	}
}

// Where a fact is unknown, an allow does not apply and a deny does.
func TestConditionsOnCallersVersionsAndHolds(t *testing.T) {
	const no, unknown, yes = "no", "unknown", "yes"
	const user, version = `"StringEquals":{"aws:PrincipalType":"User"}`, `"StringEquals":{"s3:VersionId":"null"}`
	const creates, release = `"Bool":{"s3:ObjectCreationOperation":true}`, `"StringEquals":{"s3:object-lock-legal-hold":"OFF"}`
	const agent, folders = `"StringEqualsIgnoreCase":{"aws:UserAgent":"Rclone"}`, `"StringEquals":{"s3:delimiter":"/"}`
	const hold = "s3:PutObjectLegalHold"
	overlong := Context("address=10.0.0.1&tls=true&operation=PutObject").With("referer", strings.Repeat("x", MaxContext)).At(time.Unix(1, 0))
	for i, c := range []struct {
		condition string
		request   Request
		want      string
	}{
		{user, Request{Action: GetObject, Principal: "ann"}, yes},
		{user, Request{Action: GetObject}, no},
		{`"StringEquals":{"aws:PrincipalType":"Anonymous"}`, Request{Action: GetObject}, yes},
		{`"StringEquals":{"aws:userid":"ann"}`, Request{Action: GetObject, Principal: "ann"}, yes},
		{`"StringLike":{"aws:username":"*"}`, Request{Action: GetObject}, no},
		{agent, Request{Action: GetObject, Context: "operation=GetObject&v=2&useragent=RCLONE"}, yes},
		{agent, Request{Action: GetObject, Context: "operation=GetObject&v=2&useragent=mc"}, no},
		{folders, Request{Action: ListBucket, Listing: true, Delimiter: "/"}, yes},
		{folders, Request{Action: ListBucket, Listing: true, Prefix: "/"}, no},
		{version, Request{Action: GetObjectVersion, Version: dfs.NullVersion}, yes},
		{version, Request{Action: GetObjectVersion, Version: 77}, no},
		{version, Request{Action: GetObjectVersion}, unknown},
		{version, Request{Action: GetObject, Version: dfs.NullVersion}, no},
		{creates, Request{Action: PutObject, Context: "operation=PutObject"}, yes},
		{creates, Request{Action: PutObject, Context: "operation=UploadPart"}, no},
		{creates, Request{Action: PutObject, Context: "operation=CompleteMultipartUpload"}, yes},
		{creates, Request{Action: PutObject, Context: "time=1&tls=true"}, yes},
		{creates, Request{Action: PutObject}, unknown},
		{release, Request{Action: hold, Lock: &dfs.ObjectLock{}}, yes},
		{release, Request{Action: hold, Lock: &dfs.ObjectLock{Hold: true}}, no},
		{release, Request{Action: PutObject, Lock: &dfs.ObjectLock{}}, no},
		// A header that is too long must not make the others look absent.
		{`"StringEquals":{"s3:x-amz-acl":"public-read"}`, Request{Action: PutObject, Context: overlong}, unknown},
		{`"IpAddress":{"aws:SourceIp":"10.0.0.0/8"},"Bool":{"aws:SecureTransport":true}`, Request{Action: PutObject, Context: overlong}, yes},
	} {
		rest := toAll + `"Action":"*","Resource":"*","Condition":{` + c.condition + `}`
		p := mustParse(t, allow+rest, deny+rest)
		if allows, denies := p.Allows(&c.request), p.Denies(&c.request); allows != (c.want == yes) || denies != (c.want != no) {
			t.Errorf("case %d, %s: allows %t, denies %t; want %s", i, c.condition, allows, denies, c.want)
		}
	}
}
