package doctor

import (
	"errors"
	"io/fs"
	"strings"
)

// What is known of a block device.
const (
	encrypted    = "encrypted"
	notEncrypted = "not encrypted"
	cannotTell   = "cannot tell"
)

// maxStacking bounds how many devices are followed down.
const maxStacking = 16

// encryption says whether a directory is on dm-crypt. That is never a failure.
func (e *exam) encryption(dir, device string) {
	switch e.crypt("/sys/dev/block/"+device, maxStacking) {
	case encrypted:
		e.ok("encryption", "%s is encrypted, by dm-crypt.", dir)
	case notEncrypted:
		e.ok("encryption", "%s is not encrypted by dm-crypt: whoever gets the disk can read it.", dir)
	default:
		e.ok("encryption", "Whether %s is encrypted, this check cannot tell: it finds no block device below it.", dir)
	}
}

// crypt follows a device in sysfs down to those that it is made of. All of them must be encrypted.
func (e *exam) crypt(device string, depth int) string {
	if _, err := e.ReadFile(device + "/dev"); err != nil || depth == 0 {
		return cannotTell
	}
	if uuid, _ := e.ReadFile(device + "/dm/uuid"); strings.HasPrefix(string(uuid), "CRYPT-") { // only device-mapper has one
		if strings.HasPrefix(string(uuid), "CRYPT-VERITY-") || strings.HasPrefix(string(uuid), "CRYPT-INTEGRITY-") {
			return e.cryptBelow(device, depth) // cryptsetup makes these, too, and they hide nothing
		}
		return encrypted
	}
	if _, err := e.ReadFile(device + "/partition"); err == nil {
		return e.crypt(device+"/..", depth-1)
	}
	if _, err := e.ReadFile(device + "/loop/backing_file"); err == nil {
		return cannotTell
	}
	return e.cryptBelow(device, depth)
}

func (e *exam) cryptBelow(device string, depth int) string {
	slaves, err := e.ReadDir(device + "/slaves")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return cannotTell
	}
	if len(slaves) == 0 {
		return notEncrypted
	}
	verdict := encrypted
	for _, slave := range slaves {
		switch e.crypt(device+"/slaves/"+slave.Name(), depth-1) {
		case notEncrypted:
			return notEncrypted
		case cannotTell:
			verdict = cannotTell
		}
	}
	return verdict
}
