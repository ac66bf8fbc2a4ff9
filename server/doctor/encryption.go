package doctor

import (
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/localfs/encryption"
)

// encryption says whether a directory has an fscrypt policy or is on dm-crypt. That is never a failure.
func (e *exam) encryption(dir, device string, report health.Encryption) {
	if report.Method == health.Fscrypt {
		e.ok("encryption", "%s is encrypted, by fscrypt.", dir)
		return
	}
	verdict := encryption.Sysfs{ReadFile: e.ReadFile, ReadDir: e.ReadDir}.DMCrypt("/sys/dev/block/" + device)
	switch {
	case verdict == encryption.Encrypted || report.Method == health.DMCrypt:
		e.ok("encryption", "%s is encrypted, by dm-crypt.", dir)
	case verdict == encryption.NotEncrypted:
		e.ok("encryption", "%s is not encrypted by dm-crypt or fscrypt: whoever gets the disk can read it.", dir)
	default:
		e.ok("encryption", "Whether %s is encrypted, this check cannot tell: it finds no block device below it.", dir)
	}
}
