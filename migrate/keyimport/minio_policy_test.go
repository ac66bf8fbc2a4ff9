package keyimport

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/iam"
)

// policyOf takes statements like "Allow * GetObject shop/*".
func policyOf(statements ...string) string {
	var all []string
	for _, s := range statements {
		w := strings.Fields(s)
		principal := fmt.Sprintf(`"Principal":{"AWS":[%q]},`, w[1])
		if w[1] == "-" {
			principal = ""
		}
		all = append(all, fmt.Sprintf(`{"Effect":%q,%s"Action":["s3:%s"],"Resource":["arn:aws:s3:::%s"]}`, w[0], principal, w[2], w[3]))
	}
	return `{"Version":"2012-10-17","Statement":[` + strings.Join(all, ",") + `]}`
}

func TestABucketPolicyBindsOnlyCallersWithoutAKey(t *testing.T) {
	given := policyOf("Allow * * shop/*", "Deny * GetObject shop/private/*", "Allow app GetObject shop/private/*", "Deny app ListBucket shop")
	same, warnings, err := MinIOBucketPolicy(given, "shop", "store")
	if err != nil || len(warnings) != 3 {
		t.Fatalf("%q, %v", warnings, err)
	}
	p, err := iam.ParseBucketPolicy(same, "store")
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		action, resource string
		public           bool
	}{{iam.GetObject, "store/a", true}, {iam.ListBucket, "store", true}, {iam.GetObject, "store/private/a", false}, {iam.GetObjectVersion, "store/private/a", false}} {
		r := &iam.Request{Action: test.action, Resource: test.resource}
		if (p.Allows(r) && !p.Denies(r)) != test.public {
			t.Errorf("without a key: %+v does not hold in %s", test, same)
		}
		if r.Principal = "app"; p.Allows(r) || p.Denies(r) {
			t.Errorf("%s applies to a key: %+v", same, test)
		}
	}
	if same, warnings, err := MinIOBucketPolicy(policyOf("Allow app PutObject shop/*"), "shop", "shop"); same != "" || len(warnings) != 1 || err != nil {
		t.Errorf("an idle policy: %q, %q, %v", same, warnings, err)
	}
	if _, warnings, err := MinIOBucketPolicy(policyOf("Allow * GetObject shop/*"), "shop", "shop"); warnings != nil || err != nil {
		t.Errorf("a policy for downloads: %q, %v", warnings, err)
	}
}

func TestActionsOnVersionsGiveNoMoreThanAtMinIO(t *testing.T) {
	for action, statements := range map[string][]string{
		iam.DeleteObjectVersion:      {"Allow - DeleteObjectVersion *"},
		"s3:PutObjectVersionTagging": {"Allow - PutObjectVersionTagging *"},
		iam.GetObject:                {"Allow - GetObject *", "Deny - GetObjectVersion *"},
	} {
		translated, err := translatePolicy(policyOf(append(statements, "Allow - ListBucket *")...))
		if err != nil {
			t.Fatal(err)
		}
		text, err := keyPolicy(translated)
		if err != nil {
			t.Fatal(err)
		}
		p, err := iam.ParseKeyPolicy(text)
		if r := (&iam.Request{Principal: "app", Action: action, Resource: "shop/a"}); err != nil || p.Allows(r) && !p.Denies(r) {
			t.Errorf("%q allows %s: %v", statements, action, err)
		}
	}
}

func TestAnUploadMayBringTagsAsAtMinIO(t *testing.T) {
	statements, err := translatePolicy(policyOf("Allow - PutObject shop/in/*", "Allow - GetObject shop/*"))
	if err != nil {
		t.Fatal(err)
	}
	text, err := keyPolicy(statements)
	if err != nil {
		t.Fatal(err)
	}
	p, err := iam.ParseKeyPolicy(text)
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		operation, brings, resource string
		allowed                     bool
	}{
		{"PutObject", iam.PutObjectTagging, "shop/in/a", true}, {"UploadPart", iam.PutObjectTagging, "shop/in/a", true},
		{"PutObject", iam.PutObjectTagging, "shop/a", false}, {"PutObjectTagging", "", "shop/in/a", false},
	} {
		r := &iam.Request{Action: iam.PutObjectTagging, Resource: test.resource, Brings: test.brings, Context: iam.Context(iam.Operation + "=" + test.operation)}
		if p.Allows(r) != test.allowed {
			t.Errorf("%+v does not hold in %s", test, text)
		}
	}
}
