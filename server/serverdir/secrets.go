package serverdir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
	"github.com/dfs-go/dfs-go/server/internal/entry"
)

// addedMark begins the comment line that names the secret which a rotation has added. A secret file without that
// line is not rewritten until a rotation adds a secret, because the operator may be editing it by line numbers.
const addedMark = "# 'dfs admin secret rotate' has added "

// SecretFile is the content of a server's secret file.
type SecretFile struct {
	credential.Secrets
	Added dfs.Fingerprint // the secret that an unfinished rotation has added; "" for none
	lines []string        // the lines of the file, except for empty lines and the addedMark line
}

// ReadSecretFile reads the secret file of a server.
func ReadSecretFile(path string) (SecretFile, error) {
	text, err := credential.ReadPrivate(path)
	if err != nil {
		return SecretFile{}, err
	}
	return parseSecretFile(path, text)
}

func parseSecretFile(path, text string) (f SecretFile, err error) {
	if f.Secrets, err = credential.ParseSecrets(text); err != nil {
		return f, fmt.Errorf("the secret file %s cannot be used: %w", path, err)
	}
	if len(f.All) == 0 {
		return f, fmt.Errorf("%s has no secret", path)
	}
	for line := range strings.Lines(text) {
		line = credential.Clean(line)
		if added, found := strings.CutPrefix(line, addedMark); found {
			f.Added = dfs.Fingerprint(added)
		} else if line != "" {
			f.lines = append(f.lines, line)
		}
	}
	return f, nil
}

// FollowRotation rewrites the secret file at path as the leader's reply requires, and returns its content. Every
// secret that is added or removed is first saved in SecretHistory.
func (d *Dir) FollowRotation(path string, leader entry.SecretReply) (SecretFile, error) {
	before, err := ReadSecretFile(path)
	if err != nil {
		return before, err
	}
	text, err := before.rotatedText(leader)
	if err != nil {
		return before, err
	}
	if text == "" { // the file needs no change
		return before, nil
	}
	after, err := parseSecretFile(path, text)
	if err != nil {
		return before, err
	}
	if d.isLostAtRestart(path) {
		return before, fmt.Errorf("the secret file %s is in memory, so a restart would bring the old secret back", path)
	}
	if err := d.addToHistory(slices.Concat(before.All, after.All)); err != nil {
		return before, err
	}
	target, err := filepath.EvalSymlinks(path)
	if err == nil {
		err = durable.Replace(target, []byte(text))
	}
	if err != nil {
		return before, fmt.Errorf("the secret file %s cannot be written (%w)", path, err)
	}
	return after, nil
}

// rotatedText returns the text that the secret file should have according to the leader, or "" if it stays as it is.
// A rotation changes the file in three cases. When a new secret arrives, it is added, and the secrets that the
// leader has dropped are removed. When the rotation is complete, all secrets but the added one are removed. When
// the rotation is abandoned, the added secret is removed.
func (f SecretFile) rotatedText(leader entry.SecretReply) (string, error) {
	if len(leader.Active) == 0 {
		return "", nil
	}
	inUse := leader.Active[0]
	held := f.Fingerprints()
	if !slices.Contains(held, inUse) {
		return "", nil // this server has missed a rotation, and must keep all its secrets
	}
	arrives := leader.NextText != "" && !slices.Contains(held, leader.Next)
	complete := len(leader.Active) == 1 && f.Added == inUse
	abandoned := f.Added != "" && f.Added != leader.Next && !slices.Contains(leader.Active, f.Added)
	if !arrives && !complete && !abandoned {
		return "", nil
	}
	isRemoved := func(fingerprint dfs.Fingerprint) bool {
		switch {
		case complete && fingerprint != f.Added:
			return true
		case abandoned && fingerprint == f.Added:
			return true
		}
		// A secret that the leader does not know stays until the rotation is complete: after a restore, it is the
		// only secret that the DataNodes trust.
		return arrives && slices.Contains(leader.Dropped, fingerprint)
	}
	var text strings.Builder
	for _, line := range f.lines {
		if secret, err := credential.ParseSecret(line); err == nil && isRemoved(secret.Fingerprint()) {
			continue
		}
		text.WriteString(line + "\n") // a secret that stays, or a comment
	}
	if arrives {
		next, err := credential.ParseSecret(leader.NextText)
		if err != nil {
			return "", fmt.Errorf("the new secret cannot be read: %w", err)
		}
		text.WriteString(addedMark + string(next.Fingerprint()) + "\n" + next.Text() + "\n")
	}
	return text.String(), nil
}

// addToHistory appends to SecretHistory the secrets that it does not have yet.
func (d *Dir) addToHistory(secrets []credential.Secret) error {
	history, err := owner.ReadFile(d.File(SecretHistory), maxFile)
	if errors.Is(err, fs.ErrNotExist) {
		history = []byte("# A namespace backup needs the secret that was in use when it was taken. Keep this file private.\n")
	} else if err != nil {
		return unusable(d.Path, err)
	}
	for _, secret := range secrets {
		if !strings.Contains(string(history), secret.Text()) {
			history = fmt.Appendf(history, "\n# %s, saved %s\n%s\n", secret.Fingerprint(), time.Now().UTC().Format(time.RFC3339), secret.Text())
		}
	}
	return d.Write(SecretHistory, history)
}
