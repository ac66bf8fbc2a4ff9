package signature

import (
	"encoding/base64"
	"fmt"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/s3meta"
)

func FuzzAuthorization(f *testing.F) {
	f.Add("AWS4-HMAC-SHA256 Credential=a/b/20300101/us-east-1/s3/aws4_request, SignedHeaders=host;x-amz-date,Signature=00")
	f.Fuzz(func(t *testing.T, text string) {
		s, err := parseAuthorization(text, "s3")
		if err != nil {
			return
		}
		written := fmt.Sprintf("%s Credential=%s/%s/%s/s3/aws4_request,SignedHeaders=%s,Signature=%s", scheme, s.accessKey, s.day, s.region, s.headers, s.value)
		if again, err := parseAuthorization(written, "s3"); err != nil || again != s {
			t.Errorf("%+v, then %+v, %v", s, again, err)
		}
	})
}

// FuzzFormPolicy: no policy lets a field pass that it does not name.
func FuzzFormPolicy(f *testing.F) {
	f.Add(`{"expiration":"2100-01-01T00:00:00Z","conditions":[{"bucket":"box"},["starts-with","$key",""],["content-length-range",1,"2"]]}`)
	f.Fuzz(func(t *testing.T, text string) {
		p, err := parseFormPolicy(base64.StdEncoding.EncodeToString([]byte(text)))
		if err != nil {
			return
		}
		sent := &Form{Fields: map[string]string{"key": "k", "x-amz-meta-" + text: "v"}}
		if p.least < 0 || p.most < 0 || p.most > s3meta.MaxPut || p.apply(sent, "box", time.Time{}) == nil {
			t.Errorf("%+v", p)
		}
	})
}
