package credential

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestFollowParty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file, first, second := filepath.Join(t.TempDir(), "secret"), NewSecret(), NewSecret()
		key := Key{ID: "alice", Secret: NewKeySecret(), CA: first.Fingerprint()}.Text()
		follow := func(text string) func() *TLSIdentity {
			tlsIdentity, err := FollowTLSIdentity(text, file)
			if err != nil {
				t.Fatal(err)
			}
			return tlsIdentity
		}
		operator, user, stranger := follow(first.Text()), follow(key), follow(string(first.Fingerprint()))
		both := []dfs.Fingerprint{first.Fingerprint(), second.Fingerprint()}
		for i, step := range []struct {
			content string
			want    []dfs.Fingerprint
		}{
			{first.Text() + "\n" + second.Text(), both},
			{"", both}, {second.Text()[:30], both}, {key, both},
			{second.Text(), both[1:]},
		} {
			if err := os.WriteFile(file, []byte(step.content), 0o600); err != nil {
				t.Fatal(err)
			}
			time.Sleep(rereadAfter)
			tlsIdentity := operator()
			if !slices.Equal(tlsIdentity.Believed, step.want) || tlsIdentity.Certificate == nil {
				t.Errorf("step %d: the operator trusts %v; want %v", i, tlsIdentity.Believed, step.want)
			}
			if time.Sleep(rereadAfter); operator() != tlsIdentity {
				t.Errorf("step %d: an unchanged file gives another Party, which costs all connections", i)
			}
			if user().Certificate != nil || stranger().Certificate != nil {
				t.Fatalf("step %d: the file has made an operator of somebody else", i)
			}
		}
	})
}
