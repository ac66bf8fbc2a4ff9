package api_test

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/base64"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
	"github.com/dfs-go/dfs-go/namenode/metadir"
)

// rig is a state and a secret file, from which guards are started.
type rig struct {
	api.GuardConfig
	now    time.Time
	behind bool // it knows no leader
}

func newRig(t *testing.T) *rig {
	r := &rig{now: time.Now(), behind: true}
	self := member.New("nn1", hclog.NewNullLogger())
	self.WallClock, self.Raft = func() time.Time { return r.now }, rigRaft{rig: r}
	self.MetaDir = filepath.Join(t.TempDir(), "meta")
	var err error
	if self.Meta, err = metadir.Open(self.MetaDir, self.ID); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := self.Meta.Close(); err != nil {
			t.Error(err)
		}
	})
	if err := self.Meta.SetClusterID(dfs.NewClusterID()); err != nil {
		t.Fatal(err)
	}
	r.Backend = api.Backend{Self: self, Current: leader.NewCurrent(self)}
	r.Publish(new(leader.Leader))
	r.SecretFile = filepath.Join(t.TempDir(), "secret")
	return r
}

// kept is what the meta-dir has for the next start.
func (r *rig) kept() *dfs.Trust { return r.Meta.Current().Trust }

type rigRaft struct {
	member.Raft
	rig *rig
}

func (r rigRaft) Leader() (dfs.NodeID, string, bool) { return "nn1", "nn1:7000", !r.rig.behind }
func (rigRaft) CommitIndex() uint64                  { return 0 }
func (rigRaft) ReadIndex(context.Context) error      { return nil }
func (rigRaft) CheckPeers()                          {}

// start begins with a log that is still to be applied, and then applies commands.
func (r *rig) start(t *testing.T, file string, commands ...fsm.Command) *api.Guard {
	t.Helper()
	r.Machine = fsm.New(nil)
	if err := os.WriteFile(r.SecretFile, []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	g, err := api.NewGuard(r.GuardConfig)
	if err != nil {
		t.Fatal(err)
	}
	if err := g.Open(r.kept(), nil); err != nil {
		t.Fatal(err)
	}
	for _, command := range append([]fsm.Command{&fsm.RaiseLevel{Level: fsm.AccessLevel}}, commands...) {
		r.apply(t, command)
		if err := g.Settle(); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.Failure(); err != nil {
		t.Fatal(err)
	}
	return g
}

func chainOf(t *testing.T, g *api.Guard) []*x509.Certificate {
	chain, err := x509.ParseCertificates(bytes.Join(g.TLSIdentity().Certificate.Certificate, nil))
	if err != nil {
		t.Fatal(err)
	}
	return chain
}

func use(t *testing.T, by, next credential.Secret, previous dfs.Fingerprint) fsm.Command {
	der, err := by.Endorse(next)
	if err != nil {
		t.Fatal(err)
	}
	return &fsm.UseSecret{Fingerprint: next.Fingerprint(), Previous: previous, Certificate: base64.StdEncoding.EncodeToString(der)}
}

// At every point of the log after a restart, a dropped secret stays dropped, and the keys of
// its time believe the NameNode.
func TestRestartAfterARotation(t *testing.T) {
	r, first, second := newRig(t), credential.NewSecret(), credential.NewSecret()
	file := first.Text() + "\n" + second.Text()
	log := []fsm.Command{use(t, first, first, ""), use(t, first, second, first.Fingerprint()), &fsm.DropSecret{Fingerprint: first.Fingerprint()}}
	r.start(t, file, log...)
	user := credential.TLSIdentity{Believed: []dfs.Fingerprint{first.Fingerprint()}}
	for applied := range log {
		g := r.start(t, file, log[:applied]...)
		if _, err := user.Verify(chainOf(t, g), credential.Identity{}); err != nil || slices.Contains(g.TLSIdentity().Believed, first.Fingerprint()) {
			t.Errorf("after %d entries it believes %v, and the user says %v", applied, g.TLSIdentity().Believed, err)
		}
		if err := os.WriteFile(r.SecretFile, []byte(credential.NewSecret().Text()), 0o600); err != nil {
			t.Fatal(err)
		}
		if g.Reload() == nil || g.TLSIdentity().Believed[0] != second.Fingerprint() {
			t.Error("a file without the secret in use was taken")
		}
	}
}

// To forget -insecure once decides nothing; the log does, for good.
func TestOnlyTheLogEndsInsecure(t *testing.T) {
	r, file := newRig(t), credential.NewSecret().Text()
	modes := []dfs.Mode{r.start(t, file).TLSIdentity().Mode}
	r.Insecure = true
	modes = append(modes, r.start(t, file).TLSIdentity().Mode, r.start(t, file, new(fsm.RequireCredentials)).TLSIdentity().Mode, r.start(t, file).TLSIdentity().Mode)
	if !slices.Equal(modes, []dfs.Mode{dfs.ModeSecured, dfs.ModeMixed, dfs.ModeSecured, dfs.ModeSecured}) {
		t.Error(modes)
	}
}

func TestCertificateRenewsItself(t *testing.T) {
	r := newRig(t)
	g := r.start(t, credential.NewSecret().Text())
	for _, days := range []int{30, 30, 30, 30, -3650} {
		r.now = r.now.AddDate(0, 0, days)
		if err := g.Settle(); err != nil {
			t.Fatal(err)
		}
		if leaf := chainOf(t, g)[0]; r.now.Before(leaf.NotBefore) || r.now.AddDate(0, 0, 40).After(leaf.NotAfter) {
			t.Errorf("on %s it is valid from %s to %s", r.now, leaf.NotBefore, leaf.NotAfter)
		}
	}
}

func TestCertificateOfAWrongClockIsValidAtTheClustersTime(t *testing.T) {
	for _, years := range []int{1, -1, -30} {
		r := newRig(t)
		right := r.now
		r.WallClock = func() time.Time { return right.AddDate(years, 0, 0) }
		r.behind = false
		g := r.start(t, credential.NewSecret().Text())
		leaf := chainOf(t, g)[0]
		if right.Before(leaf.NotBefore) || right.After(leaf.NotAfter) || leaf.NotAfter.Sub(leaf.NotBefore) > 825*24*time.Hour {
			t.Errorf("with a clock %d years ahead it is valid from %s to %s", years, leaf.NotBefore, leaf.NotAfter)
		}
		if err := g.Settle(); err != nil || !chainOf(t, g)[0].Equal(leaf) {
			t.Errorf("with a clock %d years ahead it is replaced again: %v", years, err)
		}
	}
}
