package s3

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestMalformedChunks(t *testing.T) {
	inBothModes(t, func(t *testing.T, b *bed) {
		junk := ";chunk-signature=" + strings.Repeat("0", 64) + "\r\n"
		for _, test := range []struct{ name, payload, body string }{
			{"a negative size", signedChunks, "-1" + junk + "x"},
			{"a chunk that no other follows", signedChunks, "1" + junk + "x"},
			{"half a last chunk", signedChunks, "1" + junk + "x\r\n0;chunk-sig"},
			{"no trailer", unsignedChunks, "1\r\nx\r\n0\r\n"},
			{"a trailer without an end", unsignedChunks, "1\r\nx\r\n0\r\n" + strings.Repeat("x", 64<<10)},
			{"a size without an end", unsignedChunks, strings.Repeat("0", 64<<10)},
		} {
			headers := []string{"X-Amz-Content-Sha256", test.payload, "X-Amz-Decoded-Content-Length", "1"}
			if test.payload == unsignedChunks {
				headers = append(headers, "X-Amz-Trailer", "x-amz-checksum-crc32")
			}
			if a := b.Do(t.Context(), "PUT", "/box/k", []byte(test.body), headers...); a.Status != http.StatusBadRequest && a.Result() != "403 SignatureDoesNotMatch" {
				t.Errorf("%s: %s", test.name, a)
			}
		}
		b.want("404 NoSuchKey", "GET", "/box/k", nil)
	})
}

// TestStrangersSendLittle: the signature of a form stands in its body.
func TestStrangersSendLittle(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		form := "--b\r\nContent-Disposition: form-data; name=\"x-amz-meta-a\"\r\n\r\n" + strings.Repeat("x", 60<<10) + "\r\n--b--\r\n"
		for _, c := range []*caller{newCaller(t, b.URL, "", ""), newCaller(t, b.URL, "alice", "wrong")} {
			c.want("400 MaxPostPreDataLengthExceededError", "POST", "/box", []byte(form), "Content-Type", "multipart/form-data; boundary=b")
		}
		batch := []byte("<Delete>" + strings.Repeat("<Object><Key>"+strings.Repeat("k", 200)+"</Key></Object>", 200) + "</Delete>")
		b.want("200", "POST", "/box?delete", batch, "Content-MD5", sum("md5", batch))

		guesses := 0
		virtual.Eventually(t, "made-up keys are turned away", func() bool {
			for range 100 {
				guesses++
				if newCaller(t, b.URL, fmt.Sprint("guess", guesses), "x").Do(t.Context(), "GET", "/box", nil, "Connection", "close").Status == http.StatusServiceUnavailable {
					return true
				}
			}
			return false
		})
		b.want("200", "GET", "/box", nil)
	})
}

func TestLinksAreNotFollowed(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		_, err := b.Operator.Upload(t.Context(), "/home/x", strings.NewReader("private"), client.UploadOptions{})
		check(t, err)
		for link, target := range map[string]string{"/s3/box/out": "/home", "/s3/box/file": "/home/x", "/s3/linked": "/home"} {
			check(t, b.Operator.Symlink(t.Context(), target, link, client.SymlinkOptions{}))
		}
		b.want("404 NoSuchKey", "GET", "/box/out/x", nil)
		b.want("404 NoSuchKey", "GET", "/box/file", nil)
		b.want("404 NoSuchKey", "PUT", "/box/copy", nil, "X-Amz-Copy-Source", "/box/out/x")
		b.want("404 NoSuchBucket", "GET", "/linked/x", nil)
		b.want("404 NoSuchBucket", "PUT", "/linked?lifecycle", []byte(someRules))
		b.want("409 ObjectParentIsFile", "PUT", "/box/out/x", []byte("lost"))
		b.want("204", "DELETE", "/box/out/x", nil)
		if keys := b.keys("/box?prefix=out/"); len(keys) > 0 {
			t.Errorf("%q", keys)
		}
		if e, err := b.Operator.Stat(t.Context(), "/home/x"); err != nil || e.Size != int64(len("private")) {
			t.Errorf("%+v, %v", e, err)
		}
	})
}
