package accesstoken_test

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func mintOf(root byte, epoch uint64) *accesstoken.Mint {
	return accesstoken.NewMint([][32]byte{{root}}, epoch, map[dfs.NodeID]dfs.Fingerprint{"dn1": "key", "dn2": "key"}, true)
}

var writing = accesstoken.Scope{Operation: accesstoken.Write, Chunk: 7, MaxSize: 100}

func put(with protocol.AccessToken, behind ...protocol.Target) (*http.Request, accesstoken.Signature) {
	r := httptest.NewRequest(http.MethodPut, "/chunks/7", strings.NewReader("data"))
	r.Header.Set(protocol.HeaderChecksum, "00000001")
	return r, accesstoken.Sign(r, with, behind)
}

func TestSignatureCoversTheRequest(t *testing.T) {
	mint := mintOf(1, 5)
	set := func(name string) func(*http.Request) { return func(r *http.Request) { r.Header.Set(name, "2") } }
	replace := func(old, new string) func(*http.Request) {
		return func(r *http.Request) {
			r.Header.Set(protocol.HeaderGrant, strings.Replace(r.Header.Get(protocol.HeaderGrant), old, new, 1))
		}
	}
	for name, change := range map[string]func(*http.Request){
		"nothing":  func(*http.Request) {},
		"method":   func(r *http.Request) { r.Method = http.MethodDelete },
		"path":     func(r *http.Request) { r.URL.Path += "/verify" },
		"length":   func(r *http.Request) { r.ContentLength++ },
		"checksum": set(protocol.HeaderChecksum), "range": set("Range"), "condition": set("If-Range"), "digest": set(protocol.HeaderDigest),
		"epoch": replace("w.5.", "w.6."), "size": replace(".100.", ".101."), "nonce": replace(".100.", ".100.A"),
	} {
		r, _ := put(mint.AccessToken("dn1", writing))
		change(r)
		if _, err := (accesstoken.Ring{Keys: mint.Keys("dn1"), Epoch: 5}).Check(r, accesstoken.Write, 7); (err == nil) != (name == "nothing") {
			t.Errorf("changed %s: %v", name, err)
		}
	}
}

func TestScopeOfTickets(t *testing.T) {
	mint := mintOf(1, 5)
	rekeyed := accesstoken.NewMint([][32]byte{{1}}, 5, map[dfs.NodeID]dfs.Fingerprint{"dn1": "another"}, true)
	ring := accesstoken.Ring{Keys: slices.Concat(mintOf(3, 5).Keys("dn1"), mint.Keys("dn1")), Epoch: 5}
	for name, test := range map[string]struct {
		with protocol.AccessToken
		want error
	}{
		"none":                    {"", accesstoken.ErrMissing},
		"next epoch":              {mintOf(1, 6).AccessToken("dn1", writing), nil},
		"last epoch":              {mintOf(1, 4).AccessToken("dn1", writing), nil},
		"expired":                 {mintOf(1, 3).AccessToken("dn1", writing), accesstoken.ErrExpired},
		"another cluster":         {mintOf(2, 5).AccessToken("dn1", writing), accesstoken.ErrInvalid},
		"another node":            {mint.AccessToken("dn2", writing), accesstoken.ErrInvalid},
		"another key of the node": {rekeyed.AccessToken("dn1", writing), accesstoken.ErrInvalid},
		"another chunk":           {mint.AccessToken("dn1", accesstoken.Scope{Operation: accesstoken.Write, Chunk: 8, MaxSize: 100}), accesstoken.ErrInvalid},
		"another operation":       {"w" + mint.AccessToken("dn1", accesstoken.Scope{Operation: accesstoken.Read, Chunk: 7, MaxSize: 100})[1:], accesstoken.ErrInvalid},
		"too small":               {mint.AccessToken("dn1", accesstoken.Scope{Operation: accesstoken.Write, Chunk: 7, MaxSize: 3}), accesstoken.ErrInvalid},
	} {
		r, _ := put(test.with)
		if _, err := ring.Check(r, accesstoken.Write, 7); err != test.want {
			t.Errorf("%s: %v, want %v", name, err, test.want)
		}
	}
	for _, operation := range []accesstoken.Operation{accesstoken.Read, accesstoken.Write, accesstoken.Stat, accesstoken.Probe} {
		r, _ := put("")
		r.Header.Set(protocol.HeaderGrant, string(mint.AccessToken("dn1", accesstoken.Scope{Operation: operation, MaxSize: 100})))
		if _, err := ring.Check(r, operation, 0); (err == nil) != (operation == accesstoken.Read) {
			t.Errorf("a bare ticket for %c: %v", operation, err)
		}
	}
	if mint.AccessToken("dn9", writing) == "" || len(mint.Targets([]protocol.Target{{ID: "dn9"}}, writing)) > 0 {
		t.Error("a DataNode that has not enrolled is called unsigned, or named to clients")
	}
}

func TestPipelineWithAGap(t *testing.T) {
	mint := mintOf(1, 0)
	r, _ := put(mint.AccessToken("dn1", writing), protocol.Target{}, protocol.Target{Ticket: mint.AccessToken("dn2", writing)})
	all := r.Header.Get(protocol.HeaderGrant)
	for hops, want := range []error{accesstoken.ErrInvalid, accesstoken.ErrMissing, nil, accesstoken.ErrMissing} {
		r.Header.Set(protocol.HeaderGrant, accesstoken.Behind(all, hops))
		if _, err := (accesstoken.Ring{Keys: mint.Keys("dn2")}).Check(r, accesstoken.Write, 7); err != want {
			t.Errorf("after %d hops: %v", hops, err)
		}
	}
}

func TestSignatureCoversTheAnswer(t *testing.T) {
	_, signature := put(mintOf(1, 0).AccessToken("dn1", writing))
	header := http.Header{protocol.HeaderResponseMAC: {signature.OfResponse(201, []byte("stored"))}}
	if err := signature.CheckResponse(header, 201, []byte("stored")); err != nil {
		t.Fatal(err)
	}
	if signature.CheckResponse(header, 200, []byte("stored")) == nil || signature.CheckResponse(header, 201, []byte("other")) == nil || signature.CheckResponse(nil, 201, []byte("stored")) == nil {
		t.Error("a forged answer is believed")
	}
}

func TestClaims(t *testing.T) {
	mint := mintOf(1, 0)
	claim := mint.Claim("alice", 1, 2)
	rotated := accesstoken.NewMint([][32]byte{{2}, {1}}, 9, nil, true)
	if err := rotated.CheckClaim(claim, "alice", 1, 2); err != nil {
		t.Fatal(err)
	}
	if mint.CheckClaim(claim, "bob", 1, 2) == nil || mint.CheckClaim(claim, "alice", 2, 2) == nil || mint.CheckClaim(claim, "alice", 1, 3) == nil {
		t.Error("a claim counts for something else")
	}
}

// Nothing passes that the Mint has not made, as a header or as an access token to sign with.
func FuzzCheck(f *testing.F) {
	ring := accesstoken.Ring{Keys: mintOf(1, 0).Keys("dn1")}
	f.Add(string(mintOf(2, 0).AccessToken("dn1", writing)))
	f.Add("w.0.100..,,")
	f.Fuzz(func(t *testing.T, text string) {
		r, _ := put(protocol.AccessToken(text))
		for _, header := range []string{r.Header.Get(protocol.HeaderGrant), text} {
			r.Header.Set(protocol.HeaderGrant, header)
			if _, err := ring.Check(r, accesstoken.Write, 7); dfs.CodeOf(err) != dfs.Unauthenticated {
				t.Fatal(err)
			}
		}
	})
}
