package fsm

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

func TestNewConditionsAndEventsWaitForTheirLevel(t *testing.T) {
	r := policyRig(t)
	r.must(&SetWebhook{Name: "hook", URL: "http://x"})
	const condition = ` s3:* b/* {"NumericLessThan":{"s3:TlsVersion":1.2}}`
	commands := []Command{
		r.setting(iam.SettingPolicy, policy("Deny *"+condition)),
		r.setting(iam.SettingNotifications, strings.Replace(someRule, "Removed", "Accessed", 1)),
		&ImportKey{ID: "app", Secret: &sealed, Buckets: r.path("/s3"), Policy: new(policy("Deny -" + condition))},
	}
	for _, command := range commands {
		r.refused(dfs.Invalid, command)
	}
	r.raiseTo(dfs.ConditionsLevel)
	for _, command := range commands {
		r.must(command)
	}
	r.must(r.putWith("/s3/b", "k", "x-amz-meta-a", "1", "private", "2"))
	if events := restored(t, r.m).state.Webhooks()[0].Events; len(events) != 1 || events[0].Metadata != attributes(t, "x-amz-meta-a", "1") {
		t.Errorf("after a snapshot the events are %+v", events)
	}
}
