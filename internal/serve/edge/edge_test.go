package edge

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestWhoIsLocal(t *testing.T) {
	for _, test := range []struct {
		from, host, header, value string
		want                      bool
	}{
		{"127.0.0.1:1", "localhost:8000", "Sec-Fetch-Site", "none", true},
		{"[::1]:1", "[::1]:8000", "Origin", "http://[::1]:8000", true},
		{"10.0.0.1:1", "NN1.example.org:8000", "", "", true},
		{"10.0.0.2:1", "10.0.0.1:8000", "", "", false},
		{"127.0.0.1:1", "localhost.evil.example", "", "", false},
		{"127.0.0.1:1", "localhost", "X-Forwarded-For", "", false},
		{"127.0.0.1:1", "localhost", "Forwarded", "for=10.0.0.2", false},
		{"127.0.0.1:1", "localhost:8000", "Origin", "http://localhost:3000", false},
		{"127.0.0.1:1", "localhost", "Origin", "null", false},
		{"127.0.0.1:1", "localhost", "Sec-Fetch-Site", "cross-site", false},
	} {
		r := &http.Request{RemoteAddr: test.from, Host: test.host, Header: http.Header{test.header: {test.value}}}
		r = r.WithContext(context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1)}))
		if err := CheckLocal(r, Hosts("http://nn1.example.org:8000")); (err == nil) != test.want {
			t.Errorf("%+v: %v", test, err)
		}
	}
}

// The first byte decides, no byte is lost, and a silent caller holds up nobody.
func FuzzFirstByte(f *testing.F) {
	inner, err := net.Listen("unix", filepath.Join(f.TempDir(), "s")) // of TCP the ports would run out
	if err != nil {
		f.Fatal(err)
	}
	l := Listen(inner, new(tls.Config))
	defer l.Close()
	silent, err := net.Dial("unix", l.Addr().String())
	if err != nil {
		f.Fatal(err)
	}
	defer silent.Close()
	for _, seed := range []string{"", "GET /", "\x16\x03\x01"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, sent []byte) {
		sent = sent[:min(len(sent), 1024)]
		caller, err := net.Dial("unix", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		_, err = caller.Write(sent)
		if err := errors.Join(err, caller.Close()); err != nil {
			t.Fatal(err)
		}
		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		secured, isTLS := conn.(*tls.Conn)
		if isTLS {
			conn = secured.NetConn()
		}
		if got, err := io.ReadAll(conn); err != nil || !bytes.Equal(got, sent) || isTLS != bytes.HasPrefix(sent, []byte{0x16}) {
			t.Fatalf("%q came as %q, TLS %t: %v", sent, got, isTLS, err)
		}
	})
}
