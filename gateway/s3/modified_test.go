package s3

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

var longAgo = time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC)

// upload writes a file as the protocols other than S3 do.
func (b *bed) upload(t *testing.T, path, text string, attributes map[string]string) {
	t.Helper()
	packed, err := client.NewAttributes(attributes)
	check(t, err)
	_, err = b.Operator.Upload(t.Context(), path, strings.NewReader(text), client.UploadOptions{Overwrite: true, Attributes: packed})
	check(t, err)
}

// modified returns the time of an object of the bucket box, on which HEAD and both listings must agree.
func (b *bed) modified(t *testing.T, key string) time.Time {
	t.Helper()
	at, err := http.ParseTime(b.want("200", "HEAD", "/box/"+key, nil).Header.Get("Last-Modified"))
	check(t, err)
	for _, listing := range []string{"list-type=2", "versions"} {
		listed, err := time.Parse(time.RFC3339, b.want("200", "GET", "/box?"+listing+"&prefix="+key, nil).Field("LastModified"))
		if err != nil || listed.Unix() != at.Unix() {
			t.Errorf("%s is of %s, and of %s with ?%s: %v", key, at, listed, listing, err)
		}
	}
	return at
}

func TestLastModifiedAdvancesWithTheContent(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b, ctx := newBed(t, inproc.Config{}), t.Context()
		c, old := b.Operator, map[string]string{dfs.AttrMTime: dfs.FormatTime(longAgo)}
		imported := map[string]string{dfs.AttrMTime: dfs.FormatTime(longAgo), dfs.AttrETag: "elsewhere"}
		for name, replace := range map[string]func(dir string){
			"cp-p":     func(dir string) { b.upload(t, dir+"/k", "good", old) },
			"import":   func(dir string) { b.upload(t, dir+"/k", "good", imported) },
			"snapshot": func(dir string) { check(t, c.RestoreSnapshot(ctx, dir, "before")) },
			"rename": func(dir string) {
				check(t, c.Remove(ctx, dir+"/k"))
				check(t, c.Rename(ctx, dir+"-earlier/k", dir+"/k"))
			},
			"directory": func(dir string) {
				check(t, c.Delete(ctx, dir, client.DeleteOptions{Recursive: true}))
				check(t, c.Rename(ctx, dir+"-earlier", dir))
			},
		} {
			dir, key := "/s3/box/"+name, name+"/k"
			b.upload(t, dir+"-earlier/k", "good", imported)
			b.want("200", "PUT", "/box/"+key, []byte("good"))
			check(t, c.TakeSnapshot(ctx, dir, "before"))
			time.Sleep(2 * time.Second)
			b.want("200", "PUT", "/box/"+key, []byte("evil"))
			if name == "directory" {
				check(t, c.DeleteSnapshot(ctx, dir, "before"))
			}
			damaged := b.modified(t, key)
			time.Sleep(2 * time.Second)
			replace(dir)
			now := b.modified(t, key)
			if !now.After(damaged) {
				t.Errorf("%s: the time has gone from %s to %s", name, damaged, now)
			}
			if got := b.want("200", "GET", "/box/"+key, nil, "If-Modified-Since", damaged.Format(http.TimeFormat)); string(got.Body) != "good" {
				t.Errorf("%s: the content is %q", name, got.Body)
			}
			if file, err := c.Stat(ctx, dir+"/k"); err != nil || !file.MTime.Before(damaged) {
				t.Errorf("%s: the file has lost its own time: %s, %v", name, file.MTime, err)
			}
			b.want("412 PreconditionFailed", "DELETE", "/box/"+key, nil, "X-Amz-If-Match-Last-Modified-Time", longAgo.Format(http.TimeFormat))
			b.want("204", "DELETE", "/box/"+key, nil, "X-Amz-If-Match-Last-Modified-Time", now.Format(http.TimeFormat))
		}
	})
}

func TestLastModifiedStaysWhileTheContentDoes(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		for name, change := range map[string]func(key string){
			"tags":  func(key string) { b.want("200", "PUT", "/box/"+key+"?tagging", []byte(someTags)) },
			"below": func(key string) { b.want("200", "PUT", "/box/"+key+"/below", nil) },
		} {
			put, imported, file := name+"-put", name+"-imported", name+"-file"
			b.want("200", "PUT", "/box/"+put, []byte("data"))
			b.upload(t, "/s3/box/"+imported, "data", map[string]string{dfs.AttrMTime: dfs.FormatTime(longAgo), dfs.AttrETag: "elsewhere"})
			b.upload(t, "/s3/box/"+file, "data", nil)
			for key, want := range map[string]time.Time{put: b.modified(t, put), file: b.modified(t, file), imported: longAgo} {
				time.Sleep(2 * time.Second)
				change(key)
				if got := b.modified(t, key); !got.Equal(want) {
					t.Errorf("%s is of %s, and was of %s", key, got, want)
				}
			}
		}

		b.want("200", "PUT", "/box/touched", []byte("data"))
		want := b.modified(t, "touched")
		earlier, err := client.NewAttributes(map[string]string{dfs.AttrMTime: dfs.FormatTime(longAgo)})
		check(t, err)
		check(t, b.Operator.SetAttributes(t.Context(), "/s3/box/touched", client.AttributeChange{Set: earlier}))
		if got := b.modified(t, "touched"); got.Before(want) {
			t.Errorf("after a touch it is of %s, and was of %s", got, want)
		}
	})
}
