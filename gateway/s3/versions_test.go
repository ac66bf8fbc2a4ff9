package s3

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3xml"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const (
	enabled      = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
	versionRules = `<LifecycleConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Rule><ID>a</ID><Status>Enabled</Status>` +
		`<Filter><And><Prefix>p</Prefix><Tag><Key>k</Key><Value>v</Value></Tag><ObjectSizeGreaterThan>0</ObjectSizeGreaterThan></And></Filter>` +
		`<Expiration><Date>2040-01-01T00:00:00.000Z</Date></Expiration>` +
		`<NoncurrentVersionExpiration><NoncurrentDays>3</NoncurrentDays><NewerNoncurrentVersions>2</NewerNoncurrentVersions></NoncurrentVersionExpiration></Rule></LifecycleConfiguration>`
)

// version makes one, and returns its ID.
func (c *caller) version(target string, content []byte, headers ...string) string {
	c.t.Helper()
	return c.want("200", "PUT", target, content, headers...).Header.Get(versionHeader)
}

// history lists a bucket in pages of two, as the key and "+" for a version or "-" for a delete marker.
func (c *caller) history(bucket string) (all []string) {
	c.t.Helper()
	for query := ""; ; {
		var page struct {
			NextKeyMarker, NextVersionIdMarker string
			Items                              []struct {
				XMLName xml.Name
				Key     string
			} `xml:",any"`
		}
		check(c.t, xml.Unmarshal(c.want("200", "GET", bucket+"?versions&max-keys=2"+query, nil).Body, &page))
		for _, item := range page.Items {
			if sign := map[string]string{"Version": "+", "DeleteMarker": "-"}[item.XMLName.Local]; sign != "" {
				all = append(all, item.Key+sign)
			}
		}
		if page.NextKeyMarker == "" {
			return all
		}
		query = "&key-marker=" + page.NextKeyMarker + "&version-id-marker=" + page.NextVersionIdMarker
	}
}

func TestVersionsThroughS3(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		b.version("/box/k", []byte("before"))
		b.want("200", "PUT", "/box?versioning", []byte(enabled))
		large := random(70 << 10)
		_, err := b.Operator.Upload(t.Context(), "/s3/box/k", bytes.NewReader(large), client.UploadOptions{Overwrite: true, ChunkSize: 1 << 10}) // too many chunks for one response
		check(t, err)
		native := b.want("200", "HEAD", "/box/k", nil).Header
		marker := b.want("204", "DELETE", "/box/k", nil).Header.Get(versionHeader)
		if a := b.want("404 NoSuchKey", "GET", "/box/k", nil); a.Header.Get(markerHeader) != "true" || len(b.keys("/box")) > 0 {
			t.Error(a)
		}
		old := "/box/k?versionId=" + native.Get(versionHeader)
		b.holds(old, large)
		b.holds("/box/k?versionId=null", []byte("before"))
		b.want("200", "HEAD", old, nil, "If-Match", native.Get("ETag"))
		b.want("405 MethodNotAllowed", "GET", "/box/k?versionId="+marker, nil)
		b.want("404 NoSuchVersion", "GET", "/box/k?versionId=00000000ffffffff", nil)
		b.want("400 InvalidArgument", "DELETE", "/box/k?versionId=latest", nil)
		b.want("409 BucketNotEmpty", "DELETE", "/box", nil)
		b.want("200", "PUT", old+"&tagging", []byte(someTags))
		b.version("/box/copy", nil, "X-Amz-Copy-Source", old)
		b.holds("/box/copy", large)
		if got := b.history("/box"); !slices.Equal(got, []string{"copy+", "k-", "k+", "k+"}) {
			t.Errorf("%q", got)
		}

		b.publish("/s3/box")
		stranger := newCaller(t, b.URL, "", "")
		stranger.holds("/box/copy", large)
		stranger.want("403 AccessDenied", "GET", old, nil)
		stranger.want("403 AccessDenied", "GET", "/box?versions", nil)

		b.want("204", "DELETE", "/box/k?versionId="+marker, nil)
		b.holds("/box/k", large)
		b.want("200", "PUT", "/box?lifecycle", []byte(versionRules))
		if a := b.want("200", "GET", "/box?lifecycle", nil); !strings.HasSuffix(string(a.Body), versionRules) {
			t.Error(string(a.Body))
		}
	})
}

func TestDirectoriesGoFileByFileInAVersionedBucket(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		ctx, c := t.Context(), b.Operator
		b.want("200", "PUT", "/box?versioning", []byte(enabled))
		for _, key := range []string{"d/e", "d/e/f", "d//g"} {
			b.version("/box/"+key, []byte(key))
		}
		if err := c.Rename(client.InOneStep(ctx), "/s3/box/d", "/s3/box/m"); !errors.Is(err, client.ErrCrossDevice) {
			t.Errorf("in one step: %v", err)
		}
		check(t, c.Rename(ctx, "/s3/box/d", "/s3/box/m"))
		check(t, c.CopyAll(ctx, "/s3/box/m", "/s3/box/n", client.Placing{}))
		check(t, c.Delete(ctx, "/s3/box/m", client.DeleteOptions{Recursive: true}))
		want := strings.Fields("d//g- d//g+ d/e- d/e+ d/e/f- d/e/f+ m//g- m//g+ m/e- m/e+ m/e/f- m/e/f+ n//g+ n/e+ n/e/f+")
		if got := b.history("/box"); !slices.Equal(got, want) {
			t.Errorf("%q", got)
		}
		b.holds("/box/n/e", []byte("d/e"))
		for item, err := range c.Trash(ctx, "/", true) {
			t.Errorf("the trash has %+v, %v", item, err)
		}
	})
}

func TestObjectLockThroughS3(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		owner, until := b.user("owner", "own:/s3"), time.Now().Add(time.Hour).UTC().Format(s3xml.TimeLayout)
		lock := func(mode string) []string { return []string{modeHeader, mode, untilHeader, until} }
		const bypass = "X-Amz-Bypass-Governance-Retention"
		b.want("400 InvalidRequest", "PUT", "/box/k", []byte("x"), lock("COMPLIANCE")...)
		owner.want("200", "PUT", "/vault", nil, "X-Amz-Bucket-Object-Lock-Enabled", "true")
		owner.want("409 InvalidBucketState", "PUT", "/vault?versioning", []byte(strings.Replace(enabled, "Enabled", "Suspended", 1)))

		kept := "/vault/kept?versionId=" + b.multipart("/vault/kept", []byte("kept"), lock("COMPLIANCE")...).Header.Get(versionHeader)
		owner.want("403 AccessDenied", "DELETE", kept, nil, bypass, "true")
		owner.want("403 AccessDenied", "PUT", kept+"&retention", []byte("<Retention/>"), bypass, "true")
		if a := b.want("200", "GET", kept+"&retention", nil); a.Field("Mode") != "COMPLIANCE" || a.Field("RetainUntilDate") != until {
			t.Error(a)
		}
		check(t, b.Operator.Truncate(t.Context(), "/s3/vault/kept", 1))
		if err := b.Operator.RemoveAll(t.Context(), "/s3"); !errors.Is(err, client.ErrRetained) {
			t.Errorf("the operator deletes all buckets: %v", err)
		}
		b.holds(kept, []byte("kept"))

		governed := "/vault/k?versionId=" + b.version("/vault/k", nil, append(lock("GOVERNANCE"), holdHeader, "ON")...)
		off := []byte("<LegalHold><Status>OFF</Status></LegalHold>")
		owner.want("403 AccessDenied", "DELETE", governed, nil, bypass, "true")
		b.want("403 AccessDenied", "PUT", governed+"&legal-hold", off)
		owner.want("200", "PUT", governed+"&legal-hold", off)
		owner.want("403 AccessDenied", "DELETE", governed, nil)
		b.want("403 AccessDenied", "DELETE", governed, nil, bypass, "true")
		owner.want("204", "DELETE", governed, nil, bypass, "true")
	})
}

func TestAKeyForOnePrefixUploadsInParts(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		team, content := b.user("team", "write:/s3/box/team"), random(100<<10)
		upload, given := team.begin("/box/team/large"), team.begin("/box/team/given-up")
		etag := team.part(upload, 1, content)
		if a := team.want("200", "GET", upload, nil); a.Field("Size") != fmt.Sprint(len(content)) {
			t.Error(a)
		}
		team.want("200", "POST", upload, gateways.Completion(etag))
		team.holds("/box/team/large", content)
		team.want("204", "DELETE", given, nil)
		team.want("403 AccessDenied", "POST", "/box/other?uploads", nil)
		team.want("403 AccessDenied", "DELETE", b.begin("/box/other"), nil)
	})
}

// Until seaweedfs/seaweedfs PR 10589, a PUT that failed revived a deleted key.
func TestAFailedWriteRevivesNoKey(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		b.want("200", "PUT", "/box?versioning", []byte(enabled))
		b.version("/box/source", []byte("x"))
		b.version("/box/k", []byte("old"))
		for _, status := range []string{"Enabled", "Suspended"} {
			b.want("200", "PUT", "/box?versioning", []byte(strings.Replace(enabled, "Enabled", status, 1)))
			b.want("204", "DELETE", "/box/k", nil)
			before := b.history("/box")
			for _, size := range []int{100, 100 << 10} {
				r, err := b.Request(t.Context(), "PUT", "/box/k", random(size))
				if check(t, err); cutOff(t, r, 50) != http.StatusBadRequest {
					t.Errorf("a short body of %d bytes is not refused", size)
				}
				b.want("400 BadDigest", "PUT", "/box/k", random(size), "Content-MD5", sum("md5", nil))
				b.want("404 NoSuchKey", "PUT", "/box/k", random(size), "If-Match", "*")
				b.want("400 InvalidRequest", "PUT", "/box/k", random(size), holdHeader, "ON")
			}
			b.want("404 NoSuchKey", "PUT", "/box/k", nil, "X-Amz-Copy-Source", "/box/source", "If-Match", "*")
			upload := b.begin("/box/k")
			b.want("404 NoSuchKey", "POST", upload, gateways.Completion(b.part(upload, 1, []byte("x"))), "If-Match", "*")
			b.want("204", "DELETE", upload, nil)
			b.want("404 NoSuchKey", "GET", "/box/k", nil)
			if after := b.history("/box"); !slices.Equal(after, before) || len(b.keys("/box")) != 1 {
				t.Errorf("%s: %q has become %q", status, before, after)
			}
		}
	})
}
