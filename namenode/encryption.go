package namenode

import (
	"context"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/auth/agekey"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/encryption"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/backup"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// Encryption at rest: of this NameNode's meta-dir, and as a requirement of the cluster.

const (
	encryptionInterval = 2 * time.Second // between looks at whether the cluster requires it
	maxNamedDirs       = 20              // in a rejection
)

// unlockMetaDir unlocks an encrypted meta-dir, and refuses a plain one if encryption is required. It writes nothing.
// Call it before anything else looks at the meta-dir.
func (n *self) unlockMetaDir() error {
	if err := n.config.Keyring.Unlock(n.config.MetaDir); err != nil {
		return err
	}
	if n.config.Keyring.Master() != nil && n.metaDirIsNew() { // protectMetaDir is going to encrypt it
		return nil
	}
	return n.config.Keyring.CheckRequired(n.config.MetaDir)
}

// metaDirIsNew tells whether the meta-dir is still unused, so that a master key should encrypt it. It is false inside
// the unencrypted directory of a 'dfs server'.
func (n *self) metaDirIsNew() bool {
	if n.config.Server && n.config.Keyring.Report(filepath.Dir(n.config.MetaDir)).Method == health.Plain {
		return false
	}
	found, err := owner.Look(n.config.MetaDir)
	if err != nil {
		return false // metadir.Open reports the error
	}
	return !found.Identified && found.ForNameNode() == nil
}

// protectMetaDir unlocks the meta-dir, or encrypts a new one.
func (n *self) protectMetaDir() error {
	if err := n.unlockMetaDir(); err != nil {
		return err
	}
	if n.metaDirIsNew() {
		return n.config.Keyring.Prepare(n.config.MetaDir)
	}
	if err := n.config.Keyring.Mend(); err != nil { // repairs and rotates the copies of the directory's key
		n.logger.Warn("the key of an encrypted directory needs attention", "error", err)
	}
	return nil
}

// backupKey returns a function that supplies the key for backups. It returns nil if backups are not encrypted by
// themselves: there is no master key, or their directory protects them as well as the meta-dir is protected.
func (c *Config) backupKey() func() *agekey.Key {
	if c.Keyring.Master() == nil || c.serverProtectsBackups() {
		return nil
	}
	return c.Keyring.Master
}

// freezeForScheduler freezes the state for a scheduled backup. It fails if the cluster requires encryption and the
// backup would be stored unencrypted.
func (n *NameNode) freezeForScheduler() (*fsm.State, backup.Header, error) {
	state, header, err := n.backups.freeze()
	if err != nil {
		return state, header, err
	}
	if state.RequiresEncryption() && !n.backupsAreEncrypted() {
		return nil, backup.Header{}, dfs.Errorf(dfs.Invalid, "this cluster requires encryption at rest, and %s is not encrypted; start with a master key, or choose an encrypted backup-dir", n.config.BackupDir)
	}
	return state, header, nil
}

// backupsAreEncrypted tells whether scheduled backups are encrypted with a master key, or by their local directory.
func (n *NameNode) backupsAreEncrypted() bool {
	if n.backupScheduler.Key != nil {
		return true
	}
	isBucket := strings.Contains(n.config.BackupDir, "://")
	return !isBucket && encryption.Protects(n.config.BackupDir)
}

// describeEncryption says how the meta-dir is encrypted. While a kept backup needs a previous master key, the report
// names that key instead of the meta-dir's, because operators delete a key once no report names it.
func (n *NameNode) describeEncryption() health.Encryption {
	report := n.config.Keyring.Report(n.config.MetaDir)
	makesBackups := n.backupInterval() != 0
	if !makesBackups || report.KeyLost() {
		return report
	}
	if previous := n.backupScheduler.PreviousKey(); previous != "" {
		report.Key = previous
	}
	return report
}

// serverProtectsBackups tells whether the backups lie in backups/ of a 'dfs server' directory, and are as well
// protected there as the meta-dir. They are not if backups/ is a mount point or a link that leads out of an encrypted
// directory to a plain one.
func (c *Config) serverProtectsBackups() bool {
	dir := filepath.Dir(c.MetaDir)
	if !c.Server || c.BackupDir != filepath.Join(dir, "backups") {
		return false
	}
	if !c.Keyring.Report(dir).Encrypted() {
		return true // the meta-dir is plain too
	}
	err := c.Keyring.UnlockDisks([]string{c.BackupDir}, hclog.NewNullLogger())
	return err == nil && c.Keyring.Report(c.BackupDir).Encrypted()
}

// followEncryption waits until the cluster requires encryption, and records that in the meta-dir.
// It ends a NameNode whose meta-dir is plain.
func (n *NameNode) followEncryption(ctx context.Context) {
	for !n.machine.Policy().EncryptedAtRest {
		if dfs.Sleep(ctx, encryptionInterval) != nil {
			return
		}
	}
	if err := n.config.Keyring.Require(n.config.MetaDir); err != nil {
		n.logger.Warn("the meta-dir cannot record that encryption is required; the next start tries again", "error", err)
	}
	if err := n.config.Keyring.CheckRequired(n.config.MetaDir); err != nil {
		n.member.Fatal(err)
	}
}

// requireEncryption has the cluster refuse plain directories for good.
func (n *NameNode) requireEncryption(c *api.Request) (api.Reply, error) {
	if err := c.Decode(&protocol.Empty{}); err != nil {
		return api.Reply{}, err
	}
	if n.machine.Policy().EncryptedAtRest {
		return api.OK(protocol.Empty{}), nil
	}
	status, err := n.overview.Status(c.Context())
	if err != nil {
		return api.Reply{}, err
	}
	if status.Leader == "" {
		return api.Reply{}, api.NotLeader()
	}
	if err := checkAllEncrypted(status.Directories()); err != nil {
		return api.Reply{}, err
	}
	if _, err := n.member.State.Propose(c.Context(), new(fsm.RequireEncryption), c.RequestInfo()); err != nil {
		return api.Reply{}, err
	}
	return api.OK(protocol.Empty{}), nil
}

func checkAllEncrypted(dirs []health.Directory) error {
	var faults []string
	for _, dir := range dirs {
		switch {
		case dir.Encryption.KeyLost():
			faults = append(faults, dir.String()+" has lost its key, and cannot be unlocked again after a reboot")
		case dir.Encryption.KeyFileProblem != "":
			faults = append(faults, dir.String()+" cannot be unlocked again after a reboot: "+dir.Encryption.KeyFileProblem)
		case dir.Encryption.Encrypted(): // as required
		case dir.Encryption.Method == health.Plain:
			faults = append(faults, dir.String()+" is plain")
		default:
			faults = append(faults, dir.String()+" is not reported (it is down, or has failed)")
		}
	}
	if len(faults) == 0 {
		return nil
	}
	if len(faults) > maxNamedDirs {
		faults = append(faults[:maxNamedDirs], "...")
	}
	return dfs.Errorf(dfs.Conflict, "encryption cannot be required yet: %s; see docs/encryption.md", strings.Join(faults, "; "))
}

// proposeEncryption requires encryption in a cluster that was founded with a master key.
func (n *NameNode) proposeEncryption(ctx context.Context) {
	if n.machine.Policy().EncryptedAtRest {
		return
	}
	if _, err := n.member.State.Propose(ctx, new(fsm.RequireEncryption), fsm.RequestInfo{}); err != nil {
		n.logger.Debug("encryption at rest is required later", "error", err)
	}
}
