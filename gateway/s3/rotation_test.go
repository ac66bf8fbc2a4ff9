package s3

import (
	"bytes"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// works makes each kind of request that is signed in its own way.
func (c *caller) works() {
	c.t.Helper()
	content := random(100 << 10)
	c.want("200", "PUT", "/box/k", content)
	c.holds("/box/k", content)
	c.want("200", "HEAD", "/box/k", nil)
	c.want("404 NoSuchLifecycleConfiguration", "GET", "/box?lifecycle", nil)
	body, headers := trailed(content, len(content), "crc32", sum("crc32", content))
	c.want("200", "PUT", "/box/k", body, headers...)
	target := c.presign("GET", "/box/k", time.Now())
	newCaller(c.t, c.URL, "", "").holds(target, content)
	if a := c.postForm("box", "posted", content); a.Status != http.StatusNoContent {
		c.t.Fatalf("a POST form: %s", a)
	}
	c.holds("/box/posted", content)
}

func TestNothingNoticesRotations(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		boss := b.Bed.Key("boss", "admin")
		ownKey := newCaller(t, b.gateway(func(c *gateway.Config) { c.Client.Credential = boss }), "boss", boss)
		callers := []*caller{b.caller, ownKey}
		allWork := func() {
			for _, c := range callers {
				c.works()
			}
		}
		allWork()
		for i := range 2 {
			b.Rotate(allWork)
			callers = append(callers, b.user(fmt.Sprint("made", i), "write:/"))
			for _, c := range callers[:2] { // the same keys, printed again
				text, err := admin.New(b.Operator).RevealKey(t.Context(), c.Name)
				check(t, err)
				again := newCaller(t, c.URL, c.Name, text)
				virtual.Eventually(t, "the gateway has looked the key up again", func() bool { return again.Do(t.Context(), "HEAD", "/box/k", nil).Status == http.StatusOK })
				callers = append(callers, again)
			}
		}
		allWork()
		restarted := b.gateway()
		newCaller(t, restarted, "alice", b.S3.Key).works()

		wrong := newCaller(t, restarted, "alice", boss)
		wrong.want("403 SignatureDoesNotMatch", "GET", "/box/k", nil)
		wrong.want("403 SignatureDoesNotMatch", "PUT", "/box/k", random(100))
		if a := wrong.postForm("box", "k", random(100<<10)); a.Result() != "403 SignatureDoesNotMatch" {
			t.Errorf("a POST form with another key: %s", a)
		}
		_, err := admin.New(b.Operator).RenewKey(t.Context(), "alice", false)
		check(t, err)
		if a := b.Do(t.Context(), "GET", "/box/k", nil); a.Status != http.StatusForbidden {
			t.Errorf("an early form of a key that was renewed: %s", a)
		}
	})
}

func TestHealthTellsWhetherTheGatewayCanServe(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		health := func(change func(*client.Config)) func(status int, text string) {
			c := newCaller(t, "http://"+b.Listen(b.Gateway(func(c *gateway.Config) { change(&c.Client) }).ServeMetrics), "", "")
			return func(status int, text string) {
				t.Helper()
				virtual.Eventually(t, fmt.Sprint("/health says ", status, " ", text), func() bool {
					a := c.Do(t.Context(), "GET", "/health", nil)
					return a.Status == status && bytes.Contains(a.Body, []byte(text))
				})
			}
		}
		following, stale := health(func(*client.Config) {}), health(func(c *client.Config) { c.SecretFile = "" })
		withoutCredential := health(func(c *client.Config) { c.Credential = "" })
		stale(http.StatusOK, "ok")
		b.Rotate(func() {})
		stale(http.StatusServiceUnavailable, "credential")
		following(http.StatusOK, "ok")
		withoutCredential(http.StatusOK, "ok")
		check(t, b.Stop("nn1"))
		following(http.StatusServiceUnavailable, "leader")
		check(t, b.StartNameNode(t.Context(), "nn1"))
		following(http.StatusOK, "ok")
	})
}

func TestPublicBucketPublishesOnlyItsObjects(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		ctx, withdrawn := t.Context(), []byte("withdrawn")
		b.want("200", "PUT", "/own", nil)
		b.want("200", "PUT", "/own/private", withdrawn)
		b.want("200", "PUT", "/box/draft", withdrawn)
		check(t, b.Operator.TakeSnapshot(ctx, "/s3/box", "monday"))
		b.want("204", "DELETE", "/box/draft", nil)
		check(t, b.Operator.Symlink(ctx, "/s3/own", "/s3/box/link", client.SymlinkOptions{}))
		b.publish("/s3/box")
		neighbour := b.user("neighbour", "write:/s3/own")
		for _, c := range []*caller{newCaller(t, b.URL, "", ""), neighbour} {
			c.want("200", "GET", "/box", nil)
			for _, target := range []string{"/box/.snapshot/monday/draft", "/box/link/private", "/box?prefix=.snapshot/", "/box?prefix=.snapshot/monday/", "/box?prefix=link/"} {
				a := c.Do(ctx, "GET", target, nil)
				if page, _ := a.Listing(); a.Err != nil || bytes.Equal(a.Body, withdrawn) || len(page.Keys) > 0 {
					t.Errorf("%q gets %s: %s", c.Name, target, a)
				}
			}
		}
		if a := neighbour.Do(ctx, "PUT", "/own/copy", nil, "X-Amz-Copy-Source", "/box/.snapshot/monday/draft"); a.Status/100 != 4 {
			t.Errorf("a copy out of the snapshot: %s", a)
		}
		b.holds("/box/.snapshot/monday/draft", withdrawn)
	})
}
