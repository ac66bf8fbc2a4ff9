package nodes

import (
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// requiresEncryption tells whether the cluster refuses unencrypted directories.
func (t *Table) requiresEncryption() (required bool) {
	t.State.Read(func(s *fsm.State) { required = s.RequiresEncryption() })
	return required
}

// checkEncryptedAtRest refuses a DataNode that could store chunks or secrets in a plain directory.
func (t *Table) checkEncryptedAtRest(request *protocol.HeartbeatRequest) error {
	if !t.requiresEncryption() {
		return nil
	}
	if dir, found := findUnencrypted(request.Vitals); found {
		return dfs.Errorf(dfs.Conflict, "this cluster requires encryption, and DataNode %s does not report it for %.200s; use empty directories and -master-key, or LUKS; see docs/encryption.md", request.ID, dfs.Printable(dir))
	}
	return nil
}

// findUnencrypted names a directory that is not known to be encrypted. It ignores a disk that is broken or hangs, if
// that disk reports no encryption method.
func findUnencrypted(vitals *health.Vitals) (dir string, found bool) {
	if vitals == nil || len(vitals.Disks) == 0 {
		return "its directories", true
	}
	if vitals.Server != nil && !vitals.Server.Encryption.Encrypted() {
		return vitals.Server.Dir, true
	}
	for _, disk := range vitals.Disks {
		failed := disk.Reason == "broken" || disk.Reason == "silent" // a silent disk hangs
		if failed && disk.Encryption.Method == "" {
			continue
		}
		if !disk.Encryption.Encrypted() {
			return disk.Dir, true
		}
	}
	return "", false
}
