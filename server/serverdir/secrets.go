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

// addedMark begins the comment that names the secret which a rotation has added. A file without
// it is left as it is until the next such rotation: the operator may be editing it by line numbers.
const addedMark = "# 'dfs admin secret rotate' has added "

// SecretFile is the content of a server's secret file.
type SecretFile struct {
	credential.Secrets
	Added dfs.Fingerprint // by a rotation that is not over; "" for none
	lines []string        // of the file, without empty ones and that of addedMark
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

// FollowRotation changes a secret file as the leader says, and returns its content. Every secret
// that comes or goes is written to SecretHistory first.
func (d *Dir) FollowRotation(path string, leader entry.SecretReply) (SecretFile, error) {
	before, err := ReadSecretFile(path)
	if err != nil {
		return before, err
	}
	text, err := before.following(leader)
	if err != nil || text == "" {
		return before, err
	}
	after, err := parseSecretFile(path, text)
	if err != nil {
		return before, err
	}
	if d.isLostAtRestart(path) {
		return before, fmt.Errorf("the secret file %s is in memory, so a restart would bring the old secret back", path)
	}
	if err := d.remember(slices.Concat(before.All, after.All)); err != nil {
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

// following returns the text that the secret file should have according to the leader, or "" if it stays as it is.
// A rotation changes the file in three cases. When a new secret arrives, it is added, and the secrets that the
// leader has dropped are removed. When the rotation is complete, all secrets but the added one are removed. When
// the rotation is abandoned, the added secret is removed.
func (f SecretFile) following(leader entry.SecretReply) (string, error) {
	held := f.Fingerprints() // leader.Active[0] is the secret in use
	if len(leader.Active) == 0 || !slices.Contains(held, leader.Active[0]) {
		return "", nil // this server has missed a rotation, and must keep all its secrets
	}
	arrives := leader.NextText != "" && !slices.Contains(held, leader.Next)
	complete := len(leader.Active) == 1 && f.Added == leader.Active[0]
	abandoned := f.Added != "" && f.Added != leader.Next && !slices.Contains(leader.Active, f.Added)
	if !arrives && !complete && !abandoned {
		return "", nil
	}
	// Until the rotation is complete, a secret that the cluster knows nothing of stays: after a
	// restore it is the only one that the DataNodes believe.
	leaves := func(name dfs.Fingerprint) bool {
		return complete && name != f.Added || abandoned && name == f.Added || arrives && slices.Contains(leader.Dropped, name)
	}
	var text strings.Builder
	for _, line := range f.lines {
		secret, notOne := credential.ParseSecret(line)
		if notOne != nil || !leaves(secret.Fingerprint()) {
			text.WriteString(line + "\n")
		}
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

// remember adds secrets to SecretHistory.
func (d *Dir) remember(secrets []credential.Secret) error {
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
