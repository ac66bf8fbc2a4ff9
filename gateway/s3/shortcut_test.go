package s3

import (
	"bytes"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/testbed/gateways"
	"github.com/dfs-go/dfs-go/internal/testbed/inproc"
)

func TestShortcutAnswersAsTheLibraryDoes(t *testing.T) {
	t.Parallel()
	b := newBed(t, inproc.Config{})
	odd := gateways.Escape("/box/a +%ü/?")
	b.want("200", "PUT", "/box/empty", nil)
	b.want("200", "PUT", odd, random(100<<10), "Content-Type", "a/b", "Content-Encoding", "gzip", "Content-Disposition", "inline", "Content-Language", "de",
		"Cache-Control", "no-cache", "Expires", "0", "X-Amz-Website-Redirect-Location", "/x", "X-Amz-Tagging", "a=b", "X-Amz-Meta-Name", "value", "X-Amz-Meta-Empty", "")
	upload := b.begin("/box/parts")
	b.want("200", "POST", upload, gateways.Completion(b.part(upload, 1, random(5000))))
	_, err := b.Operator.Upload(t.Context(), "/s3/box/other.txt", strings.NewReader("x"), client.UploadOptions{})
	check(t, err)
	face, err := New(b.Gate(), Config{})
	check(t, err)
	for _, target := range []string{"/box/empty", odd, odd + "?x-id=GetObject", "/box/parts", "/box/other.txt"} {
		for _, headers := range [][]string{nil, {"X-Amz-Checksum-Mode", "ENABLED"}} {
			r, err := b.Request(t.Context(), "GET", target, nil, headers...)
			check(t, err)
			if key, ok := face.signedBy(r); !isPlainGet(r) || !ok || key != b.S3.Key {
				t.Errorf("%s %q does not take the shortcut", target, headers)
			}
			short, long := b.want("200", "GET", target, nil, headers...), b.want("200", "GET", target, nil, append(headers, "Unusual", "1")...)
			for _, name := range []string{"Date", "X-Amz-Request-Id", "X-Amz-Id-2"} {
				short.Header[name] = long.Header[name]
			}
			if !reflect.DeepEqual(short, long) {
				t.Errorf("%s %q:\n%v; the library answers\n%v", target, headers, short.Header, long.Header)
			}
		}
	}

	newCaller(t, b.URL, "alice", "wrong").want("403 SignatureDoesNotMatch", "GET", "/box/empty", nil)
	late := newCaller(t, b.URL, "alice", b.S3.Key)
	late.Skew = -time.Hour
	late.want("403 RequestTimeTooSkewed", "GET", "/box/empty", nil)
	for name, tamper := range map[string]func(*http.Request){
		"path":  func(r *http.Request) { r.URL.Path = "/box/parts" },
		"query": func(r *http.Request) { r.URL.RawQuery = "x-id=GetObject" },
		"host":  func(r *http.Request) { r.Host = "other" },
		"time": func(r *http.Request) {
			r.Header.Set("X-Amz-Date", time.Now().Add(time.Minute).UTC().Format("20060102T150405Z"))
		},
		"payload": func(r *http.Request) { r.Header.Set("X-Amz-Content-Sha256", emptyHash) },
		"method":  func(r *http.Request) { r.Method = "DELETE" },
	} {
		r, err := b.Request(t.Context(), "GET", "/box/empty", nil)
		check(t, err)
		if tamper(r); b.Send(r, new(bytes.Buffer)).Status/100 != 4 {
			t.Errorf("a signature holds for another %s; want 403", name)
		}
	}
}
