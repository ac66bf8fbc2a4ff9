//go:build linux

package browser

import (
	"github.com/chromedp/chromedp"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
)

// choose picks an option of a list in the dialog.
func (p *person) choose(name, value string) {
	p.waitFor("dialog select[name="+name+"]", "")
	eval[string](p.Tab, `document.querySelector(%s).value = %s`, "dialog select[name="+name+"]", value)
}

// done waits for the message of a change, and dismisses it.
func (p *person) done(text string) {
	p.waitFor(".toast", text)
	p.click(".toast", "Dismiss")
	p.waitUntil("the page to settle", func() bool { return eval[bool](p.Tab, `!document.querySelector('.toast, [aria-busy]')`) })
}

const publicPolicy = `{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::reports/public/*"}]}`

func (p *person) protectsBucket() {
	ctx, bucket := p.t.Context(), p.cluster.Bucket("/s3/reports")
	p.click("nav", "Buckets")
	p.click("main", "New bucket")
	p.respond("Create the bucket", "name", "reports")
	p.done("created")
	p.click("main", "reports")
	p.click("main", "Enable versioning")
	p.respond("Enable")
	p.done("enabled")
	p.click("main", "Set object lock")
	p.choose("mode", client.Governance)
	p.respond("Set the lock", "days", "30")
	p.done("lock")
	p.waitFor("dd", "governance for 30 days")
	p.click("main", "New rule")
	p.inspect("rule")
	p.respond("Add the rule", "id", "old-versions", "prefix", "2026/", "noncurrent_days", "90")
	p.done("added")
	p.waitFor("td", "Earlier versions are deleted after 90 days.")
	p.click("main", "Edit the policy")
	p.respond("Save the policy", "policy", publicPolicy)
	p.done("saved")
	p.waitFor("pre", "reports/public/*")
	config, err := bucket.Config(ctx)
	if p.must(err); config.DefaultRetention != (client.DefaultRetention{Mode: client.Governance, Days: 30}) {
		p.t.Errorf("the bucket has %+v", config)
	}

	// An object is replaced and deleted; its first version comes back.
	const key = "2026/<b>summary.txt"
	for _, content := range []string{"the first", "the second, which is wrong"} {
		p.put(bucket, key, content, client.ObjectLock{})
	}
	_, err = bucket.Delete(ctx, key, client.DeleteObjectOptions{})
	p.must(err)
	p.click("main", "Show deleted")
	p.waitFor(".entry", "2026/")
	p.click("main", "2026/")
	p.waitFor(".crumbs [aria-current]", "2026")
	p.settle()
	p.click("main", "Show deleted")
	p.click("main", "<b>summary.txt")
	p.waitFor("td", "delete marker")
	p.click("tbody tr:last-child", "Restore")
	p.respond("Restore")
	p.done("restored")
	p.waitFor("tbody tr:nth-child(4)", "governance until")
	p.holds("/s3/reports/"+key, []byte("the first"))
	p.click("tbody tr:first-child", "Share")
	p.waitFor("dialog details[open]", "does not know its S3 gateway")
	p.fill("dialog [name=endpoint]", "https://s3.example")
	p.waitFor("dialog [name=link]", "https://s3.example/reports/2026/%3Cb%3Esummary.txt?X-Amz-Algorithm=")
	p.respond("Done")
}

func (p *person) handlesAccessKeys() {
	operator := admin.New(p.cluster)
	_, err := operator.ImportKey(p.t.Context(), admin.KeyImport{ID: "ops", Credentials: []admin.SecretCredential{{ID: "AKIAOLDSTORE1", Secret: "a secret of the old store"}}})
	p.must(err)
	p.click("nav", "Keys")
	p.click(`tr[data-key="ops"]`, "S3 credentials")
	p.waitFor("dialog [name=key]", p.key)
	run(p.Tab, chromedp.KeyEvent("\x1b"))
	p.click(`tr[data-key="AKIAOLDSTORE1"]`, "Remove")
	p.respond("Remove")
	if left, err := operator.Credentials(p.t.Context()); err != nil || len(left) > 0 {
		p.t.Errorf("the access keys are %v, %v", left, err)
	}
}

func (p *person) setsStoragePolicy() {
	p.click("nav", "Storage")
	p.click("main", "s3")
	p.waitFor(".crumbs [aria-current]", "s3")
	p.click(".tabs", "Policies")
	p.waitFor("dd", "24 hoursdefault")
	p.click("main", "Set the policy")
	p.respond("Set it", "redundancy", "2")
	p.dialogSays("the loss of fewer servers")
	p.inspect("weaker")
	p.click("dialog", "Cancel")
	p.waitFor("dd", "3default")
	p.click("main", "Set the policy")
	p.respond("Set it", "redundancy", "2+2")
	p.done("policy is set")
	p.waitFor("dd", "2+2set here")
	p.waitFor(".facts div", "Saved by dedup0")
	p.inspect("storage")
	p.click("main", "Inherit")
	p.respond("Inherit")
	p.done("policy is set")
	p.waitFor("dd", "3default")

	p.create("/scratch/build.log")
	p.visit("#storage?path=/scratch")
	p.click("main", "Set the policy")
	p.respond("Set it", "redundancy", "2")
	p.respond("Lower it")
	p.done("policy is set")
	p.waitFor("dd", "2set here")
	p.must(p.cluster.Delete(p.t.Context(), "/scratch", client.DeleteOptions{Recursive: true, Permanent: true}))
}
