//go:build linux

package protocols

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/test/testbed/gateways"
)

// listeningPolicy allows nothing but to listen.
const listeningPolicy = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:ListenBucketNotification"],"Resource":["arn:aws:s3:::box"]}]}`

const allChanges = "events=s3:ObjectCreated:*&events=s3:ObjectRemoved:*&events=s3:BucketCreated:*&events=s3:BucketRemoved:*&ping=1"

// listeners are the same ones at MinIO and here.
type listeners struct {
	s     *site
	urls  [2]string
	pairs map[string][2]*gateways.Listener // by who listens to what

	// idleDeletes counts the successful deletions of keys without an object. Only MinIO has events for those.
	idleDeletes map[string]int
}

func listenAtBoth(s *site, urls [2]string) *listeners {
	l := &listeners{s: s, urls: urls, pairs: make(map[string][2]*gateways.Listener), idleDeletes: make(map[string]int)}
	for _, asked := range [][2]string{
		{"good", "/?" + allChanges},
		{"good", "/box?events=s3:ObjectCreated:Put&ping=1"},
		{"listening", "/box?prefix=stage/&" + allChanges},
	} {
		var pair [2]*gateways.Listener
		for i, url := range urls {
			pair[i] = gateways.Caller(s.t, url, asked[0], commonSecret).Listen(s.t, asked[1])
		}
		l.pairs[asked[0]+" at "+asked[1]] = pair
	}
	return l
}

// causeOtherEvents does at both stores what the random requests never achieve.
func (l *listeners) causeOtherEvents() {
	t, ctx := l.s.t, l.s.t.Context()
	for _, url := range l.urls {
		c := gateways.Caller(t, url, "good", commonSecret)
		upload := "/box/stage/parts?uploadId=" + c.Do(ctx, "POST", "/box/stage/parts?uploads", nil).Field("UploadId")
		etag := c.Do(ctx, "PUT", upload+"&partNumber=1", []byte("part")).Header.Get("ETag")
		check(t, c.Do(ctx, "POST", upload, gateways.Completion(etag)).OK())
		check(t, c.Do(ctx, "PUT", "/brief", nil).OK())
		if a := c.Do(ctx, "DELETE", "/brief", nil); a.Result() != "204" {
			t.Fatalf("the bucket is not deleted: %s", a)
		}
	}
}

// compare waits for a last event, and then compares how often each was heard: MinIO keeps no order.
func (l *listeners) compare() {
	t := l.s.t
	for _, url := range l.urls {
		check(t, gateways.Caller(t, url, "good", commonSecret).Do(t.Context(), "PUT", "/box/stage/last", nil).OK())
	}
	for name, pair := range l.pairs {
		surplus := make(map[string]int) // at MinIO
		for i, listener := range pair {
			l.s.WaitUntil(name+" hears of the last object", func() bool {
				check(t, listener.Err())
				return slices.ContainsFunc(listener.Events(), func(e gateways.Event) bool { return e.S3.Object.Key == "stage/last" })
			})
			for _, e := range listener.Events() {
				surplus[factsOf(e)] += 1 - 2*i
			}
		}
		for _, event := range slices.Sorted(maps.Keys(surplus)) {
			if count := surplus[event]; count != 0 && !l.explains(event, count) {
				t.Errorf("%s: MinIO's listener has heard this %d more times than ours: %s", name, count, event)
			}
		}
		t.Logf("%s: MinIO's listener has heard %d events, and ours %d", name, len(pair[0].Events()), len(pair[1].Events()))
	}
}

func factsOf(e gateways.Event) string {
	if strings.HasPrefix(e.EventName, "s3:ObjectCreated:") {
		return fmt.Sprint(e, " ", e.S3.Object.ETag, " by ", e.UserIdentity.PrincipalID)
	}
	return e.String()
}

// explains knows the two differences that docs/reference/protocols.md names under "Listeners".
func (l *listeners) explains(event string, surplus int) bool {
	if strings.HasPrefix(event, "s3:ObjectCreated:PutTagging ") || strings.HasPrefix(event, "s3:ObjectRemoved:NoOP ") {
		return surplus > 0
	}
	key, isDelete := strings.CutPrefix(strings.TrimSuffix(event, " 0"), "s3:ObjectRemoved:Delete box/")
	return isDelete && surplus == l.idleDeletes[key]
}
