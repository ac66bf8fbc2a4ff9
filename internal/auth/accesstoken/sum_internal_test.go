package accesstoken

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"testing"
)

func TestSumIsHMAC(t *testing.T) {
	for length := range 130 {
		key, body := bytes.Repeat([]byte{byte(length), 7}, length)[:length], bytes.Repeat([]byte("body."), length)
		h := hmac.New(sha256.New, key)
		h.Write(append([]byte("\x01a\x00\x02bc"), body...))
		if got := sum(key, body, "a", "", "bc"); !hmac.Equal(got[:], h.Sum(nil)) {
			t.Fatalf("with a key of %d bytes: %x; want %x", length, got, h.Sum(nil))
		}
	}
}
