package s3

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/clientcore/writebuffer"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const (
	changes          = "events=s3:ObjectRemoved:*&events=s3:ObjectCreated:*&events=s3:BucketCreated:*&events=s3:BucketRemoved:*"
	wasPut, wasTaken = "s3:ObjectCreated:Put ", "s3:ObjectRemoved:Delete "
)

// listen returns a function that checks what has been heard since its last call.
func (c *caller) listen(target string) (expect func(...string)) {
	c.t.Helper()
	l, checked := c.Listen(c.t, target), 0
	return func(want ...string) {
		c.t.Helper()
		time.Sleep(3 * time.Second)
		var got []string
		for _, e := range l.Events()[checked:] {
			got = append(got, e.String())
		}
		checked += len(got)
		if !slices.Equal(got, want) || l.Err() != nil {
			c.t.Errorf("%s at %s: %q, %v; want %q", c.Name, target, got, l.Err(), want)
		}
	}
}

// save appends to a file in three commits, as a mount does.
func (b *bed) save(name string) {
	ctx := b.caller.t.Context()
	entry, err := b.Operator.Stat(ctx, name)
	check(b.caller.t, err)
	options := writebuffer.Options{Scratch: writebuffer.NewScratch(b.caller.t.TempDir(), 1<<20, 1), Shared: true}
	writeBuffer, err := clientcore.Of(b.Operator).NewWriteBuffer(ctx, entry, nil, options)
	check(b.caller.t, err)
	defer writeBuffer.Close()
	writeBuffer.BeginSave()
	for range 3 {
		_, err := writeBuffer.Append([]byte("more"))
		check(b.caller.t, errors.Join(err, writeBuffer.Merge("")))
	}
	check(b.caller.t, writeBuffer.FinishSave())
}

func TestListeningForEvents(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b, ctx := newBed(t, inproc.Config{}), t.Context()
		bucket, filtered, all := b.listen("/box?"+changes), b.listen("/box?prefix=a/&suffix=.jpg&"+changes), b.listen("/?"+changes)
		puts, reads := b.listen("/box?events=s3:ObjectCreated:Put"), b.listen("/box?events=s3:ObjectAccessed:*")

		b.want("200", "PUT", "/box/a/x%20y.jpg", []byte("12"))
		b.multipart("/box/a/parts", []byte("123"))
		b.want("200", "PUT", "/box/a", []byte("1")) // under an alias
		b.want("200", "PUT", "/box/folder/", nil)
		b.want("200", "PUT", "/box/copy", nil, "X-Amz-Copy-Source", "/box/a")
		b.want("200", "HEAD", "/box/a", nil)
		b.holds("/box/copy", []byte("1"))
		b.want("200", "PUT", "/new", nil)
		made := []string{wasPut + "box/a/x y.jpg 2", "s3:ObjectCreated:CompleteMultipartUpload box/a/parts 3", wasPut + "box/a 1", wasPut + "box/folder/ 0", "s3:ObjectCreated:Copy box/copy 1"}
		bucket(made...)
		filtered(made[0])
		puts(made[0], made[2], made[3])
		reads("s3:ObjectAccessed:Head box/a 1", "s3:ObjectAccessed:Get box/copy 1")
		all(append(made, "s3:BucketCreated:* new/ 0")...)

		time.Sleep(3 * time.Minute) // longer than any other response may be so slow
		b.save("/s3/box/copy")
		bucket(wasPut + "box/copy 13")
		check(t, b.Operator.Rename(ctx, "/s3/box/a", "/s3/box/b"))
		bucket(wasTaken+"box/a/parts 0", wasTaken+"box/a/x y.jpg 0", wasPut+"box/b/parts 3", wasPut+"box/b/x y.jpg 2")
		b.want("204", "DELETE", "/box/a", nil)
		b.want("204", "DELETE", "/box/folder/", nil)
		check(t, b.Operator.RemoveAll(ctx, "/s3/box/b"))
		bucket(wasTaken+"box/a 0", wasTaken+"box/folder/ 0", wasTaken+"box/b/parts 0", wasTaken+"box/b/x y.jpg 0")

		all = b.listen("/?" + changes)
		inproc.Put(t, b.Operator, "/s3/stray", nil)
		check(t, b.Operator.Delete(ctx, "/s3/stray", client.DeleteOptions{})) // a file is no bucket
		b.want("204", "DELETE", "/new", nil)
		check(t, b.Operator.Rename(ctx, "/s3/box", "/s3/moved"))
		all("s3:BucketRemoved:* new/ 0", wasTaken+"box/copy 0", "s3:BucketRemoved:* box/ 0", "s3:BucketCreated:* moved/ 0", wasPut+"moved/copy 13")

		b.want("404 NoSuchBucket", "GET", "/none?events=s3:ObjectCreated:*", nil)
	})
}

// hook gives the bucket a rule for all changes, and returns what its webhook has got, each event once.
func (b *bed) hook(bucket string) (received func() []gateways.Event) {
	t := b.caller.t
	var mu sync.Mutex
	var events []gateways.Event
	seen := make(map[string]bool)
	receiver := port.Serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var message struct{ Records []gateways.Event }
		body, err := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		if err == nil && !seen[string(body)] && json.Unmarshal(body, &message) == nil { // else it comes again, or is missed
			seen[string(body)] = true
			events = append(events, message.Records...)
		}
	}))
	_, err := admin.New(b.Operator).AddWebhook(t.Context(), "hook", receiver.URL, "")
	check(t, err)
	b.want("200", "PUT", bucket+"?notification", []byte(`<NotificationConfiguration><QueueConfiguration><Queue>arn:minio:sqs::hook:webhook</Queue>`+
		`<Event>s3:ObjectCreated:*</Event><Event>s3:ObjectRemoved:*</Event></QueueConfiguration></NotificationConfiguration>`))
	return func() []gateways.Event {
		virtual.Eventually(t, "all is delivered", func() bool { return b.webhook().Queued == 0 })
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(events)
	}
}

func TestListenersHearWhatWebhooksGet(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b, ctx, random := newBed(t, inproc.Config{NameNodes: 3}), t.Context(), rand.New(rand.NewPCG(1, 2))
		received, listener := b.hook("/box"), b.caller.Listen(t, "/box?"+changes)
		key := func() string { return []string{"a", "b c", "d/e", "d/f", "g/h"}[random.IntN(5)] }
		for round := range 120 {
			switch round {
			case 40:
				check(t, b.Crash(inproc.LeaderID(t, b.Operator)))
				virtual.Eventually(t, "another leads", func() bool { return b.Do(ctx, "HEAD", "/box", nil).OK() == nil })
			case 80:
				b.want("200", "PUT", "/box?versioning", []byte("<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"))
			}
			target := "/box/" + gateways.Escape(key())
			switch random.IntN(7) { // some of these find nothing, and fail
			case 0, 1:
				b.want("200", "PUT", target, make([]byte, round), "X-Amz-Meta-Round", fmt.Sprint(round))
			case 2:
				b.multipart(target, make([]byte, round))
			case 3:
				b.Do(ctx, "PUT", target, nil, "X-Amz-Copy-Source", "/box/"+gateways.Escape(key()))
			case 4:
				b.want("204", "DELETE", target, nil)
			case 5:
				_ = b.Operator.Rename(ctx, "/s3/box/"+key(), "/s3/box/"+key())
			case 6:
				_ = b.Operator.RemoveAll(ctx, "/s3/box/d")
			}
		}
		want, names := received(), make(map[string]bool)
		for i := range want {
			e := &want[i]
			var err error
			e.S3.Object.Key, err = url.QueryUnescape(e.S3.Object.Key)
			check(t, err)
			e.EventName = "s3:" + e.EventName
			names[e.EventName] = true
		}
		time.Sleep(3 * time.Second)
		if got := listener.Events(); !reflect.DeepEqual(got, want) || len(names) != 5 {
			t.Errorf("the listener has heard\n%q\nand then %v; the webhook has got\n%q", got, listener.Err(), want)
		}
	})
}

// A save takes a log entry of its own only if the leader knows that somebody waits for its event.
func TestASaveIsHeardOnceThroughAFailover(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{NameNodes: 3})
		b.want("200", "PUT", "/box/file", nil)
		options := admin.ListenOptions{Bucket: "box", Events: []string{"s3:ObjectCreated:*"}}
		var heard []json.RawMessage
		saved := false
		for records, err := range admin.New(b.Operator).Listen(t.Context(), options) {
			check(t, err)
			heard = append(heard, records...)
			if saved && len(records) == 0 {
				break
			}
			if !saved { // the new leader has no request of this listener yet
				time.Sleep(30 * time.Second)
				check(t, b.Crash(inproc.LeaderID(t, b.Operator)))
				b.save("/s3/box/file")
				saved = true
			}
		}
		if len(heard) != 1 || !bytes.Contains(heard[0], []byte(`"size":12`)) {
			t.Errorf("it has heard %s", heard)
		}
	})
}

func TestWhoHearsWhat(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		with := b.withPolicy
		const (
			mayListen = `"Effect":"Allow","Action":"s3:ListenBucketNotification","Resource":"arn:aws:s3:::box"`
			mayAll    = `"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::*"`
			mayList   = `"Effect":"Allow","Action":"s3:ListBucket","Resource":"arn:aws:s3:::box"`
			mayGet    = `"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::box/open/*"`
			notSecret = `"Effect":"Deny","Action":"s3:GetObject","Resource":"arn:aws:s3:::box/secret/*"`
			notRed    = `"Effect":"Deny","Action":"s3:GetObject","Resource":"arn:aws:s3:::box/*","Condition":{"StringEquals":{"s3:ExistingObjectTag/color":"red"}}`
			notListen = `"Effect":"Deny","Action":"s3:ListenBucketNotification","Resource":"arn:aws:s3:::box"`
		)
		open, secret, gone := wasPut+"box/open/a 0", wasPut+"box/secret/b 0", wasTaken+"box/secret/b 0"
		tests := []struct {
			expect func(...string)
			want   []string
		}{
			{with("listener", mayListen).listen("/box?" + changes), []string{open, secret, gone}},
			{with("denied", mayListen, notSecret).listen("/box?" + changes), []string{open}},
			{with("by-tag", mayListen, notRed).listen("/box?events=s3:ObjectCreated:*"), []string{open}},
			{with("everywhere", mayAll, notSecret).listen("/?" + changes), []string{open}},
			{with("elsewhere", mayAll, notListen).listen("/?" + changes), nil},
			{with("lister", mayList, mayGet).listen("/box?" + changes), []string{open, gone}},
			{b.user("reader", "read:/s3/box/secret").listen("/box?prefix=secret/&" + changes), []string{secret, gone}},
		}
		b.want("200", "PUT", "/box/open/a", nil)
		b.want("200", "PUT", "/box/secret/b", nil, "X-Amz-Tagging", "color=red")
		b.want("204", "DELETE", "/box/secret/b", nil)
		for _, test := range tests {
			test.expect(test.want...)
		}
		stranger := newCaller(t, b.URL, "", "")
		for _, c := range []*caller{b.user("bob", "read:/s3/box/open"), b.user("adder", "add:/s3/box"), with("getter", mayGet), with("barred", mayAll, notListen), stranger} {
			c.want("403 AccessDenied", "GET", "/box?"+changes, nil)
			if c.Name != "barred" {
				c.want("403 AccessDenied", "GET", "/?"+changes, nil)
			}
		}

		b.publish("/s3/box")
		public, own := stranger.Listen(t, "/box?events=s3:ObjectAccessed:*&"+changes), b.caller.Listen(t, "/box?"+changes)
		b.want("200", "PUT", "/box/open/a", nil)
		b.holds("/box/open/a", nil)
		time.Sleep(3 * time.Second)
		if got := public.Events(); len(got) != 1 || got[0].UserIdentity.PrincipalID != "" || got[0].RequestParameters.SourceIPAddress != "" {
			t.Errorf("a caller without a key has heard %#v", got)
		}
		if got := own.Events(); len(got) != 1 || got[0].UserIdentity.PrincipalID != "alice" || got[0].RequestParameters.SourceIPAddress == "" {
			t.Errorf("alice has heard %#v", got)
		}
	})
}

func TestADenyOutlastsItsBucket(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		b.want("200", "PUT", "/box/open", nil)
		b.want("200", "PUT", "/box/secret", nil)
		b.want("204", "PUT", "/box?policy", statements(`"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::box/secret"`))
		expect := b.user("bob", "read:/s3").listen("/?" + changes)
		check(t, b.Operator.RemoveAll(t.Context(), "/s3/box"))
		expect(wasTaken+"box/open 0", "s3:BucketRemoved:* box/ 0")
	})
}

func TestAListenerThatWouldMissEventsIsCutOff(t *testing.T) {
	for name, miss := range map[string]func(*testing.T, *bed){
		"too far behind": func(t *testing.T, b *bed) {
			long := "/" + strings.Repeat(strings.Repeat("x", 250)+"/", 12)
			check(t, b.Operator.MkdirAll(t.Context(), long))
			b.Fill(long+"0", 1000)
			for i := range 3 {
				check(t, b.Operator.Rename(t.Context(), fmt.Sprint(long, i), fmt.Sprint(long, i+1)))
			}
		},
		"away for long": func(*testing.T, *bed) { time.Sleep(2 * time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				b, batches := newBed(t, inproc.Config{}), 0
				for _, err := range admin.New(b.Operator).Listen(t.Context(), admin.ListenOptions{Events: []string{"s3:ObjectCreated:*"}}) {
					if batches++; batches == 1 {
						check(t, err)
						miss(t, b)
					} else if !errors.Is(err, client.ErrTooLate) {
						t.Fatalf("it goes on: %v", err)
					}
				}
			})
		})
	}
}

// A proper end of the response would tell minio-go to connect again, and to report nothing.
func TestALargeTreeBreaksTheConnectionsOfItsListeners(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		b.Fill("/large", 1025)
		concerned := b.caller.Listen(t, "/box?"+changes)
		elsewhere, removals := b.listen("/box?prefix=other/&"+changes), b.listen("/box?events=s3:ObjectRemoved:*")
		b.want("200", "PUT", "/box/before", nil)
		check(t, b.Operator.Rename(t.Context(), "/large", "/s3/box/large"))
		b.want("200", "PUT", "/box/other/after", nil)
		elsewhere(wasPut + "box/other/after 0")
		removals()
		if got := concerned.Events(); len(got) != 1 || !errors.Is(concerned.Err(), io.ErrUnexpectedEOF) {
			t.Errorf("it has heard %q, and then %v", got, concerned.Err())
		}
	})
}

func TestListenersHearOfADeletedVersionOnlyIfNoObjectIsLeft(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		b.want("200", "PUT", "/box?versioning", []byte("<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"))
		var versions []string
		for size := range 3 {
			versions = append(versions, b.want("200", "PUT", "/box/d/k", make([]byte, size)).Header.Get(versionHeader))
		}
		marker := b.want("204", "DELETE", "/box/d/k", nil).Header.Get(versionHeader)
		received, expect := b.hook("/box"), b.listen("/box?"+changes)
		destroy := func(version string) { b.want("204", "DELETE", "/box/d/k?versionId="+version, nil) }
		destroy(marker)
		expect(wasPut + "box/d/k 2")
		destroy(versions[0])
		expect()
		destroy(versions[2])
		expect(wasPut + "box/d/k 1")
		destroy(versions[1])
		expect(wasTaken + "box/d/k 0")
		got := received()
		if len(got) != 4 || slices.ContainsFunc(got, func(e gateways.Event) bool { return e.EventName != "ObjectRemoved:Delete" }) {
			t.Errorf("the webhook has got %q", got)
		}
	})
}

func TestOnlyReadsThatAListenerMayHearAreLogged(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		const reads, rounds = "events=s3:ObjectAccessed:*", 20
		b := newBed(t, inproc.Config{})
		keys := []string{"open/a", "secret/b", "other/c"}
		for _, key := range keys {
			b.want("200", "PUT", "/box/"+key, nil)
		}
		applied := func() uint64 {
			time.Sleep(10 * time.Millisecond)
			group, err := admin.New(b.Operator).Leader(t.Context())
			check(t, err)
			return group.AppliedIndex
		}
		expect := func(want ...string) {
			t.Helper()
			var logged []string
			for _, key := range keys {
				entries := 0 // heartbeats make one now and then
				for range rounds {
					before := applied()
					b.holds("/box/"+key, nil)
					entries += int(min(1, applied()-before))
				}
				if entries == rounds {
					logged = append(logged, key)
				}
			}
			if !slices.Equal(logged, want) {
				t.Errorf("the reads of %q are logged; want %q", logged, want)
			}
		}
		b.publish("/s3/box")
		newCaller(t, b.URL, "", "").Listen(t, "/box?"+reads)
		expect()
		b.user("reader", "read:/s3/box/open").Listen(t, "/box?prefix=open/&"+reads)
		expect("open/a")
		b.withPolicy("denied", rule("Allow", "*"), `"Effect":"Deny","Action":"s3:GetObject","Resource":"arn:aws:s3:::box/secret/*"`).Listen(t, "/?"+reads)
		expect("open/a", "other/c")
	})
}
