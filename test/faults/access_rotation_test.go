//go:build linux

package faults

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
)

// rotationBed is a cluster of servers, with the ca.pem and the keys that its users got on the first day.
type rotationBed struct {
	*faults.Bed
	t            *testing.T
	firstCA      *http.Client
	admin, alice string
}

func newRotationBed(t *testing.T, b *faults.Bed) *rotationBed {
	r := &rotationBed{Bed: b, t: t, admin: b.Key("boss", "admin"), alice: b.Key("alice", "write:/s3")}
	r.firstCA = r.trusting(b.ServerFile("s1", "ca.pem"))
	return r
}

// trusting returns a client that verifies the server for each request.
func (r *rotationBed) trusting(ca string) *http.Client {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(ca)) {
		r.t.Fatal("ca.pem has no certificate")
	}
	return &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}}
}

// roundTrip writes an object through a server as alice, and reads it back.
func (r *rotationBed) roundTrip(client *http.Client, id, content string) (refused bool, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	s3 := gateways.NewS3(r.S3URL(id), "alice", r.alice).Over(client)
	name := "/data/" + content
	response := s3.Do(ctx, "PUT", name, []byte(content))
	if response.Err == nil && response.Status == http.StatusOK {
		response = s3.Do(ctx, "GET", name, nil)
	}
	if response.Err == nil && response.Status == http.StatusOK && string(response.Body) == content {
		return false, nil
	}
	refused = errors.As(response.Err, new(*tls.CertificateVerificationError)) || response.Err == nil && response.Status < http.StatusInternalServerError
	return refused, fmt.Errorf("S3 at %s: %d %.200q %v", id, response.Status, response.Body, response.Err)
}

// load works through some servers with the first ca.pem until stop is called. No request may be
// refused, and with flawless none may fail.
func (r *rotationBed) load(ids []string, flawless bool) (stop func()) {
	var ended atomic.Bool
	var working sync.WaitGroup
	working.Go(func() {
		for n := 0; !ended.Load(); n++ {
			refused, err := r.roundTrip(r.firstCA, ids[n%len(ids)], fmt.Sprint("load", n))
			if refused || flawless && err != nil {
				r.t.Error(err)
				return
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
	stop = func() {
		ended.Store(true)
		working.Wait()
	}
	r.t.Cleanup(stop)
	return stop
}

func (r *rotationBed) allServe(client *http.Client) {
	r.t.Helper()
	for _, id := range r.Servers() {
		r.WaitUntil(id+" serves S3", func() bool {
			refused, err := r.roundTrip(client, id, "probe")
			if refused {
				r.t.Fatal(err)
			}
			return err == nil
		})
	}
}

func (r *rotationBed) secrets(id string) []credential.Secret {
	r.t.Helper()
	file, err := credential.ReadSecrets(filepath.Join(r.Dir(id), "secret"))
	if err != nil {
		r.t.Fatal(err)
	}
	return file.All
}

// awaitOneSecret waits until all servers have the same single secret, and returns it.
func (r *rotationBed) awaitOneSecret() credential.Secret {
	r.t.Helper()
	r.WaitUntil("all servers have one secret", func() bool {
		first := r.secrets("s1")
		return len(first) == 1 && !slices.ContainsFunc(r.Servers(), func(id string) bool { return !slices.Equal(r.secrets(id), first) })
	})
	r.UseSecretOf("s1") // from now on the bed looks for it in logs and meta-dirs
	return r.secrets("s1")[0]
}

func (r *rotationBed) rotate(flags ...string) *exec.Cmd {
	return r.CommandAs(r.admin, append([]string{"admin", "secret", "rotate"}, flags...)...)
}

func (r *rotationBed) expect(command *exec.Cmd, code int, says ...string) {
	r.t.Helper()
	out, _ := command.CombinedOutput() // the exit code tells
	if command.ProcessState.ExitCode() != code || slices.ContainsFunc(says, func(s string) bool { return !bytes.Contains(out, []byte(s)) }) {
		r.t.Fatalf("%v: %s, %q; want exit %d and %q", command.Args[1:], command.ProcessState, out, code, says)
	}
}

// interrupt starts the command, and returns it once the rotation of old has reached a step or ended.
func (r *rotationBed) interrupt(step string, old credential.Secret) *exec.Cmd {
	r.t.Helper()
	log, err := os.Create(r.Path("rotate.log"))
	if err != nil {
		r.t.Fatal(err)
	}
	defer log.Close() // the process has its own descriptor
	command := r.rotate()
	command.Stdout, command.Stderr = log, log
	if err := command.Start(); err != nil {
		r.t.Fatal(err)
	}
	r.WaitUntil("the rotation is at "+step, func() bool {
		out, _ := os.ReadFile(log.Name()) // it is read again
		if bytes.Contains(out, []byte("repeat this")) || bytes.Contains(out, []byte("cannot be asked")) {
			r.t.Fatalf("the rotation is refused: %s", out)
		}
		return slices.ContainsFunc(r.Servers(), func(id string) bool {
			held := r.secrets(id)
			reached := map[string]bool{"check": bytes.Contains(out, []byte("/4")), "distribute": len(held) > 1, "switch": bytes.Contains(out, []byte("3/4"))}
			return reached[step] || held[0] != old
		})
	})
	return command
}

// TestSecretRotationSurvivesKills takes most of the time that all parallel tests have together. Go resumes the
// first of those first, and the others in no fixed order, so this file's name has to sort before all others.
func TestSecretRotationSurvivesKills(t *testing.T) {
	faults.Duration(t)
	t.Parallel()
	r := newRotationBed(t, faults.New(t, faults.Options{Servers: make([]faults.Server, 3)}))
	first := r.awaitOneSecret()

	stop := r.load(r.Servers(), true)
	r.expect(r.rotate(), 0, "1/4", "2/4", "3/4", "The secret is rotated", "secret-history", "not protected")
	stop()
	if held := r.secrets("s2"); len(held) != 1 || held[0] == first {
		t.Fatalf("the command has ended, and s2 has %d secrets, or the first", len(held))
	}
	r.expect(r.Command("ls", "/"), 1, "no secret in common")
	old := r.awaitOneSecret()
	if history := r.ServerFile("s3", "secret-history"); !strings.Contains(history, first.Text()) {
		t.Error("the first secret is not kept for older backups")
	}

	late := r.AddServer(faults.Server{}) // it has no NameNode, and has never seen the first secret
	r.allServe(r.firstCA)
	stop = r.load(r.Servers(), false)

	// One rotation for each victim, which is killed with the command at every step.
	for _, victim := range []func() []string{
		func() []string { return nil },
		func() []string { return []string{r.Leader()} },
		func() []string { return []string{late, r.Others(late, r.Leader())[0]} },
	} {
		for _, step := range []string{"check", "distribute", "switch", "retire"} {
			ids := victim()
			command := r.interrupt(step, old)
			_ = command.Process.Kill() // it may have ended
			if len(ids) > 0 {          // none would mean all
				r.Kill(ids...)
			}
			_ = command.Wait() // either way
			r.restart(ids)
			if !r.accepts(old) {
				break // the servers need no command for the rest
			}
		}
		next := r.awaitOneSecret()
		if next == old {
			t.Fatal("the secret is the same")
		}
		old = next
		r.allServe(r.firstCA)
	}

	// A command that outlives the leader goes on with the next one, or says why it cannot.
	leader := r.Leader()
	command := r.interrupt("distribute", old)
	r.Kill(leader)
	r.restart([]string{leader})
	if command.Wait() != nil {
		if out, _ := os.ReadFile(r.Path("rotate.log")); !bytes.Contains(out, []byte(leader)) { // then it is empty
			t.Fatalf("the command has failed without naming %s: %s", leader, out)
		}
		r.expect(r.rotate(), 0, "The secret is rotated")
	}
	if r.accepts(old) {
		t.Fatal("the old secret is still accepted")
	}
	old = r.awaitOneSecret()
	stop()

	// Rejections leave the secret as it is.
	obstacle := filepath.Join(r.Dir(late), "secret.tmp")
	if err := os.MkdirAll(filepath.Join(obstacle, "full"), 0o700); err != nil {
		t.Fatal(err)
	}
	r.expect(r.rotate(), 1, "server "+late, "cannot be written", "by hand")
	if err := os.RemoveAll(obstacle); err != nil {
		t.Fatal(err)
	}
	if r.awaitOneSecret() != old {
		t.Fatal("a refused rotation has changed the secret")
	}
	r.Kill(late)
	r.expect(r.rotate(), 1, late, "repeat this")
	r.restart([]string{late})
	r.refusesManualRotationWithout(late, old)

	// After a theft nothing from before vouches for the cluster.
	r.expect(r.Command("admin", "secret", "rotate", "--new-ca", "--secret-file", filepath.Join(r.Dir("s1"), "secret")), 0, "give clients the new ca.pem")
	r.awaitOneSecret()
	r.allServe(r.trusting(r.ServerFile("s1", "ca.pem")))
	if refused, err := r.roundTrip(r.firstCA, late, "probe"); !refused {
		t.Errorf("with the first ca.pem: %v", err)
	}
	r.expect(r.CommandAs(r.admin, "ls", "/"), 1, "no secret in common")
	if n := strings.Count(r.ServerFile(late, "ca.pem"), "BEGIN"); n != 1 {
		t.Errorf("ca.pem has %d CAs", n)
	}
}

// accepts tells whether the NameNodes still believe a secret.
func (r *rotationBed) accepts(secret credential.Secret) bool {
	out, err := r.CommandAs(r.admin, "--json", "admin", "secure", "status").Output()
	if err != nil {
		r.t.Fatalf("secure status: %v", err)
	}
	return bytes.Contains(out, []byte(secret.Fingerprint()))
}

// restart starts those that do not run, and waits until the cluster is whole.
func (r *rotationBed) restart(ids []string) {
	r.t.Helper()
	for _, id := range ids {
		if !r.Running(id) {
			r.Start(id)
		}
	}
	r.WaitUntil("the cluster is whole", func() bool {
		var status health.Status
		// For so long the leader may repeat a status from before the kill.
		time.Sleep(250 * time.Millisecond)
		out, _ := r.CommandAs(r.admin, "--json", "status").Output() // it also fails for a warning
		return json.Unmarshal(out, &status) == nil && status.Leader != "" && len(liveVoters(&status)) == len(r.NameNodes()) &&
			!slices.ContainsFunc(status.DataNodes, func(n health.DataNode) bool { return n.State != "up" })
	})
}

// refusesManualRotationWithout gives a second secret to all servers but one, and leaves it there.
func (r *rotationBed) refusesManualRotationWithout(missed string, inUse credential.Secret) {
	r.t.Helper()
	text := inUse.Text() + "\n" + credential.NewSecret().Text() + "\n"
	for _, id := range r.Others(missed) {
		file := filepath.Join(r.Dir(id), "secret")
		if err := errors.Join(os.WriteFile(file+".new", []byte(text), 0o600), os.Rename(file+".new", file)); err != nil {
			r.t.Fatal(err)
		}
	}
	r.WaitUntil("the refusal names "+missed, func() bool {
		out, err := r.Command("admin", "secret", "use", "2").CombinedOutput()
		if err == nil {
			r.t.Fatalf("%s is left behind: %s", missed, out)
		}
		return bytes.Contains(out, []byte("server "+missed))
	})
}
