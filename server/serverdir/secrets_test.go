package serverdir_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/server/internal/entry"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

func TestSecretFileFollowsTheLeader(t *testing.T) {
	secrets := map[rune]credential.Secret{'a': credential.NewSecret(), 'b': credential.NewSecret(), 'c': credential.NewSecret()}
	names := func(letters string) (all []dfs.Fingerprint) {
		for _, letter := range letters {
			all = append(all, secrets[letter].Fingerprint())
		}
		return all
	}
	// A capital letter is a secret that a rotation has added.
	text := func(letters, newline string) string {
		lines := "# the operator's note" + newline
		for _, letter := range letters {
			secret := secrets[letter|' ']
			if letter < 'a' {
				lines += "# 'dfs admin secret rotate' has added " + string(secret.Fingerprint()) + newline
			}
			lines += secret.Text() + newline
		}
		return lines
	}
	for name, test := range map[string]struct{ before, active, dropped, next, after string }{
		"a new secret arrives":             {"a", "a", "", "b", "aB"},
		"it is still on offer":             {"aB", "a", "", "b", "aB"},
		"it is in use":                     {"aB", "ba", "", "", "aB"},
		"the old one is dropped":           {"aB", "b", "a", "", "b"},
		"the rotation is abandoned":        {"aB", "a", "", "", "a"},
		"another leader offers another":    {"aB", "a", "", "c", "aC"},
		"a manual rotation begins":         {"ab", "a", "", "", "ab"},
		"a manual rotation ends":           {"ab", "b", "a", "", "ab"},
		"what that has left is cleared":    {"ab", "b", "a", "c", "bC"},
		"a restore has forgotten a secret": {"ba", "a", "", "c", "baC"},
		"which goes with the old one":      {"baC", "c", "a", "", "c"},
		"the secret in use is missing":     {"aB", "c", "a", "", "aB"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := &serverdir.Dir{Path: t.TempDir()}
			target := filepath.Join(t.TempDir(), "elsewhere")
			before := "\ufeff" + text(test.before, "\r\n")
			if err := os.WriteFile(target, []byte(before), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.Symlink(target, dir.File("secret")); err != nil {
				t.Fatal(err)
			}
			leader := entry.SecretReply{Active: names(test.active), Dropped: names(test.dropped)}
			for _, letter := range test.next {
				leader.Next, leader.NextText = secrets[letter].Fingerprint(), secrets[letter].Text()
			}
			if _, err := dir.FollowRotation(dir.File("secret"), leader); err != nil {
				t.Fatal(err)
			}
			want := before
			if test.after != test.before {
				want = text(test.after, "\n")
				history, err := credential.ReadPrivate(dir.File(serverdir.SecretHistory))
				for _, letter := range strings.ToLower(test.before + test.after) {
					if strings.Count(history, secrets[letter].Text()) != 1 {
						t.Errorf("the history does not have %c once: %v", letter, err)
					}
				}
			}
			if got, err := credential.ReadPrivate(target); got != want {
				t.Errorf("got %q, %v\nwant %q", got, err, want)
			}
		})
	}
}

// The secret file changes only when the history has its secrets, and else stays whole.
func TestSecretFileStaysWhenARotationFails(t *testing.T) {
	old, next := credential.NewSecret(), credential.NewSecret()
	for name, test := range map[string]struct{ blocked, offered, says string }{
		"the history cannot be read":    {serverdir.SecretHistory, next.Text(), "cannot be used"},
		"the history cannot be written": {serverdir.SecretHistory + ".tmp", next.Text(), "cannot be used"},
		"the file cannot be written":    {serverdir.Secret + ".tmp", next.Text(), "cannot be written"},
		"the new secret is cut off":     {"other", next.Text()[:20], "cannot be read"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := &serverdir.Dir{Path: t.TempDir()}
			path, before := dir.File(serverdir.Secret), old.Text()+"\n"
			if err := os.WriteFile(path, []byte(before), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.MkdirAll(filepath.Join(dir.File(test.blocked), "in the way"), 0o700); err != nil {
				t.Fatal(err)
			}
			leader := entry.SecretReply{Active: []dfs.Fingerprint{old.Fingerprint()}, Next: next.Fingerprint(), NextText: test.offered}
			held, err := dir.FollowRotation(path, leader)
			if err == nil || !strings.Contains(err.Error(), test.says) {
				t.Errorf("error %v", err)
			}
			if len(held.All) != 1 || held.Added != "" { // the leader is told what is held
				t.Errorf("it claims to hold %v", held.Fingerprints())
			}
			if got, err := credential.ReadPrivate(path); got != before {
				t.Errorf("the file has changed, %v", err)
			}
		})
	}
}
