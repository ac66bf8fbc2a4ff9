package s3

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
	"math/big"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3xml"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/signature"
	"github.com/dfs-go/dfs-go/internal/s3doc"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// FuzzChunks: the result does not depend on how the bytes arrive, and what is encoded comes back.
func FuzzChunks(f *testing.F) {
	f.Add([]byte("1\r\nx\r\n0\r\nx-amz-checksum-crc32:jNwWgw==\r\n\r\n"), uint8(0))
	f.Add(fmt.Appendf(nil, "0;chunk-signature=%064d\r\nx-amz-checksum-crc32:AAAAAA==\n\r\nx-amz-trailer-signature:%064d\r\n\r\n", 0, 0), uint8(2))
	f.Fuzz(func(t *testing.T, body []byte, kind uint8) {
		p := signature.Payload{Hash: []string{unsignedChunks, signedChunks, signedChunksTrailer}[kind%3]}
		const trailer = "x-amz-checksum-crc32"
		whole, err := io.ReadAll(signature.NewChunkReader(bytes.NewReader(body), p, trailer))
		bytewise, again := io.ReadAll(iotest.OneByteReader(signature.NewChunkReader(iotest.OneByteReader(bytes.NewReader(body)), p, trailer)))
		if fmt.Sprint(err) != fmt.Sprint(again) || !bytes.Equal(whole, bytewise) {
			t.Errorf("%q, %v; byte by byte %q, %v", whole, err, bytewise, again)
		}
		encoded, _ := trailed(append(body, 0), 0, "crc32", "value")
		r := signature.NewChunkReader(bytes.NewReader(encoded), signature.Payload{Hash: unsignedChunks}, trailer)
		if decoded, err := io.ReadAll(r); err != nil || !bytes.Equal(decoded, append(body, 0)) || r.Value != "value" {
			t.Errorf("%q, %v", decoded, err)
		}
		if _, err := io.ReadAll(signature.NewChunkReader(bytes.NewReader(encoded[:int(kind)%len(encoded)]), signature.Payload{Hash: unsignedChunks}, trailer)); err == nil {
			t.Error("a body that is cut off passes")
		}
	})
}

// FuzzRange compares with a model that picks bytes one by one.
func FuzzRange(f *testing.F) {
	f.Add("bytes=2-99999999999999999999", uint8(10))
	f.Add("bytes=-3", uint8(0))
	syntax := regexp.MustCompile(`^bytes=(\d*)-(\d*)$`)
	f.Fuzz(func(t *testing.T, text string, size uint8) {
		got, err := parseRange(text, int64(size))
		m := syntax.FindStringSubmatch(text)
		if m == nil {
			m = []string{"", "", ""}
		}
		position := func(digits string) int64 {
			n, _ := new(big.Int).SetString("0"+digits, 10)
			if !n.IsInt64() {
				return 1<<63 - 1
			}
			return n.Int64()
		}
		first, last := position(m[1]), position(m[2])
		var picked []int64
		for i := range int64(size) {
			if m[1] == "" && int64(size)-i <= last || m[1] != "" && i >= first && (m[2] == "" || i <= last) {
				picked = append(picked, i)
			}
		}
		want, refused := span{length: int64(size)}, false
		switch {
		case m[1]+m[2] == "", m[2] != "" && first > last, m[1] == "" && last > 0 && size == 0:
		case len(picked) == 0:
			want, refused = span{}, true
		default:
			want = span{offset: picked[0], length: int64(len(picked)), partial: true}
		}
		if got != want || (err != nil) != refused {
			t.Errorf("%+v, %v; want %+v", got, err, want)
		}
	})
}

// FuzzText: what is written into XML or a URL is read back as it was.
func FuzzText(f *testing.F) {
	f.Add("a/b +%<&>\"'\r\n\ufffdü")
	f.Fuzz(func(t *testing.T, text string) {
		if back, err := url.QueryUnescape(signature.EscapePath(text)); err != nil || back != text {
			t.Errorf("%q, %v", back, err)
		}
		if s, err := new(Protocol).parseCopySource("/box/" + signature.EscapePath(text) + "?versionId=1"); (err == nil) != (text != "" && checkKeyText(text) == nil) || err == nil && s != (copySource{"box", text, "1"}) {
			t.Errorf("%+v, %v", s, err)
		}
		var w s3xml.Writer
		w.Text("Key", text)
		var back string
		legal := !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' && !strings.ContainsRune("\t\r\n", r) || r == 0xfffe || r == 0xffff })
		if err := s3xml.Decode(w, &back); !utf8.Valid(w) || legal && (err != nil || back != string([]rune(text))) {
			t.Errorf("%q is read as %q, %v", w, back, err)
		}
		var ours, theirs s3xml.Tagging
		if s3xml.Decode([]byte(text), &ours) == nil && (xml.Unmarshal([]byte(text), &theirs) != nil || !slices.Equal(ours.Tags, theirs.Tags)) {
			t.Errorf("%+v, but encoding/xml reads %+v", ours, theirs)
		}
		if stored, err := s3xml.ParseTagHeader(text); err == nil {
			if again, err := s3doc.EncodeTags(s3meta.DecodeTags(stored), s3doc.MaxObjectTags); err != nil || again != stored {
				t.Errorf("the tags %q, then %q, %v", stored, again, err)
			}
		}
	})
}

// FuzzHeaders: what the parsers of headers and queries accept, they read again as it is written back.
func FuzzHeaders(f *testing.F) {
	for _, seed := range []string{"a=b&c=%20", "/box/a%3Fb?versionId=null", "bytes=1-5"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if query, err := parseQuery(text); err == nil {
			if again, err := parseQuery(query.Encode()); err != nil || again.Encode() != query.Encode() {
				t.Errorf("the query %v, then %v, %v", query, again, err)
			}
		}
		if tags, err := s3xml.ParseTagHeader(text); err == nil {
			if again, err := s3xml.ParseTagHeader(tags); err != nil || again != tags {
				t.Errorf("the tags %q, then %q, %v", tags, again, err)
			}
		}
		if s, err := new(Protocol).parseCopySource(text); err == nil {
			if again, err := new(Protocol).parseCopySource(url.QueryEscape(s.bucket+"/"+s.key) + "?versionId=" + url.QueryEscape(s.version)); err != nil || again != s {
				t.Errorf("the source %q, then %q, %v", s, again, err)
			}
		}
		if s, err := parseCopyRange(text, 10); err == nil {
			if again, err := parseCopyRange(fmt.Sprintf("bytes=%d-%d", s.offset, s.offset+s.length-1), 10); err != nil || again.length != s.length || s.offset+s.length > 10 {
				t.Errorf("the range %v, then %v, %v", s, again, err)
			}
		}
	})
}
