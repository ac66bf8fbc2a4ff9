package encryption

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/dfs-go/dfs-go/internal/auth/agekey"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
)

var (
	errNoFeature = errors.New("its ext4 lacks the feature encrypt; unmount the disk and run 'tune2fs -O encrypt DEVICE', or put the file system on LUKS")
	errNoFscrypt = errors.New("its file system or the kernel has no fscrypt; use Linux 5.4 or later and 'mkfs.ext4 -O encrypt DEVICE', or put the file system on LUKS")
	errDamaged   = errors.New("its attribute " + attribute + " is missing or damaged")
)

// policy is what the kernel says of a directory's encryption.
type policy struct {
	encrypted bool
	keyID     string // in hexadecimal; "" for a policy of version 1
	locked    bool   // the kernel does not have its key
}

// directory is an open directory and its encryption policy.
type directory struct {
	*os.File
	policy
	unsupported error // why its file system cannot encrypt; nil if it can
}

// openDirectory opens the directory that decides how path is encrypted: the outermost one that has the same policy
// as path. If path is missing, its nearest ancestor that exists takes its place.
func openDirectory(path string) (*directory, error) {
	path = resolve(path)
	d, err := openExactly(path)
	for errors.Is(err, fs.ErrNotExist) && path != filepath.Dir(path) {
		path = filepath.Dir(path)
		d, err = openExactly(path)
	}
	if err != nil {
		return nil, err
	}
	for d.keyID != "" && path != filepath.Dir(path) { // climb while the parent has the same key
		path = filepath.Dir(path)
		parent, err := openExactly(path)
		if err != nil {
			break // a daemon need not be able to list the parents of its directory
		}
		if parent.keyID != d.keyID {
			parent.close()
			break
		}
		d.close()
		d = parent
	}
	return d, nil
}

// openExactly opens the directory at path itself, and reads its policy.
func openExactly(path string) (*directory, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	d := &directory{File: file}
	d.policy, err = getPolicy(file)
	if errors.Is(err, errNoFeature) || errors.Is(err, errNoFscrypt) {
		d.unsupported = err
	} else if err != nil {
		d.close()
		return nil, err
	}
	return d, nil
}

func (d *directory) close() { _ = d.Close() } // changes are synced where they are made

// wrongKeyError is about a directory whose key is encrypted to a master key that the key file lacks.
type wrongKeyError struct{ error }

func (e wrongKeyError) Unwrap() error { return e.error }

// unlock makes sure that an encrypted directory is unlocked, with the first copy of its key that works. It returns
// the directory's key, and the fingerprint of the master key to which that copy is encrypted. It writes nothing.
//
// With a nil master, unlock only checks that the directory is unlocked already, and the key is nil. The fingerprint
// is "" for a directory that is unlocked and has no good copy. Errors: dfs.Corrupt if the directory is lost, and
// dfs.Invalid if an operator can put it right.
func (d *directory) unlock(master *agekey.Key, copies []keyCopy) (key []byte, fingerprint string, err error) {
	if master == nil {
		fingerprint, err = d.checkUnlocked(copies)
		return nil, fingerprint, err
	}
	lacking := "" // the fingerprint of a master key that a copy needs, and that the key file lacks
	for _, c := range copies {
		if c.fingerprint == "" { // missing, damaged, or of another directory
			continue
		}
		key, err := unwrapKey(master, c.wrapped)
		if err != nil {
			if !slices.Contains(master.Fingerprints, c.fingerprint) {
				lacking = c.fingerprint
			}
			continue
		}
		keyID, err := addKey(d.File, key)
		if err == nil && keyID == d.keyID {
			return key, c.fingerprint, nil
		}
		clear(key) // without an error, the copy holds another key than its label says; try the next copy
		if err != nil {
			return nil, c.fingerprint, dfs.Errorf(dfs.Invalid, "%s cannot be unlocked: %w", d.Name(), err)
		}
	}
	switch {
	case lacking != "":
		return nil, lacking, d.wrongKey(master, lacking)
	case d.locked:
		return nil, "", dfs.Errorf(dfs.Corrupt, "%s is encrypted and cannot be unlocked: %w, and there is no good copy of it in %s; nothing was changed",
			d.Name(), errDamaged, filepath.Dir(copies[1].file)) // copies[0] is the attribute
	}
	return nil, "", nil // no copy is good, but the kernel has the key already
}

// checkUnlocked is unlock without a master key. It refuses a locked directory, and returns the fingerprint from
// the first label. It also refuses a directory whose only copy is an attribute without the right label.
func (d *directory) checkUnlocked(copies []keyCopy) (fingerprint string, err error) {
	if d.locked {
		return "", dfs.Errorf(dfs.Invalid, "%s is encrypted and locked; nothing was changed; give its key with --master-key FILE, or run 'dfs encryption unlock' first", d.Name())
	}
	for _, c := range copies {
		if c.fingerprint != "" {
			return c.fingerprint, nil
		}
	}
	if copies[0].wrapped == nil {
		return "", nil // another tool may keep the key
	}
	return "", dfs.Errorf(dfs.Invalid, "%s cannot be unlocked again once its disk is unmounted: its attribute %s is damaged or that of another directory; nothing was changed; run 'dfs encryption init NEW', copy with 'cp -a --no-preserve=xattr %[1]s/. NEW', and use NEW",
		d.Name(), attribute)
}

func (d *directory) wrongKey(master *agekey.Key, lacking string) error {
	advice := "give the right file with --master-key"
	if _, err := d.Readdirnames(1); errors.Is(err, io.EOF) {
		advice = "it is empty, so remove it with rmdir and make it anew, or " + advice
	}
	return wrongKeyError{dfs.Errorf(dfs.Invalid, "%s is encrypted with the master key %s, and the key file has %s; nothing was changed; %s",
		d.Name(), lacking, strings.Join(master.Fingerprints, " and "), advice)}
}

// hasExternalKey tells whether another tool is known to keep the directory's key. That is so for a policy of
// version 1, which this package never sets, and for a policy that the program fscrypt has recorded at the mount point.
func (d *directory) hasExternalKey() bool {
	if d.keyID == "" {
		return true
	}
	for above := d.Name(); above != filepath.Dir(above); {
		above = filepath.Dir(above)
		if _, err := os.Lstat(filepath.Join(above, ".fscrypt", "policies", d.keyID)); err == nil {
			return true
		}
	}
	return false
}

// checkEncryptable refuses a plain directory that the kernel would not encrypt.
func (d *directory) checkEncryptable() error {
	if d.unsupported != nil {
		return d.unsupported
	}
	if isRoot(d.File) {
		return fmt.Errorf("it is the root of a file system; use a directory in it, such as %s", filepath.Join(d.Name(), "dfs"))
	}
	names, err := d.Readdirnames(1)
	if len(names) > 0 {
		return fmt.Errorf("it is not empty (it has %.60q); run 'dfs encryption init' on an empty directory, and copy the files into it", names[0])
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// encrypt gives a plain, empty directory its policy. It syncs the attribute before it sets the policy, so that a
// crash cannot leave an encrypted directory without its key.
func (d *directory) encrypt(master *agekey.Key) error {
	if err := d.checkEncryptable(); err != nil {
		return err
	}
	keyID, err := d.installKey(master)
	if errors.Is(err, fs.ErrExist) { // another process is at the same step: use its key
		keyID, err = d.installKey(master)
	}
	if err != nil {
		return err
	}
	if err := d.Sync(); err != nil {
		return err
	}
	if err := setPolicy(d.File, keyID); errors.Is(err, fs.ErrPermission) {
		return errors.New("only its owner may encrypt it; give it to this user with chown, or use a directory in it")
	} else if err != nil {
		return err
	}
	return d.Sync()
}

// installKey gives the kernel a key for the directory. If the directory has an attribute, it uses the key in there,
// because another process may be about to use that key. Otherwise it makes a random key, and stores it in a new
// attribute. Errors: fs.ErrExist if another process has set the attribute meanwhile.
func (d *directory) installKey(master *agekey.Key) (keyID string, err error) {
	wrapped, err := getAttribute(d.File)
	if err != nil {
		return "", err
	}
	if wrapped != nil {
		key, err := unwrapKey(master, wrapped)
		defer clear(key)
		if err != nil {
			return "", errors.New("somebody has begun to encrypt it with another master key; use that key, or remove the directory with rmdir and make it anew")
		}
		return addKey(d.File, key)
	}
	key := make([]byte, keySize)
	defer clear(key)
	_, _ = rand.Read(key) // it never fails
	if keyID, err = addKey(d.File, key); err != nil {
		return "", err
	}
	if wrapped, err = wrapKey(master, key, keyID); err != nil {
		return "", err
	}
	return keyID, setAttribute(d.File, wrapped, createAttribute)
}

// encryptPath encrypts a directory, which it makes if it is missing. One that is encrypted, or
// would inherit a policy, stays as it is.
func encryptPath(path string, master *agekey.Key) error {
	d, err := openDirectory(path)
	if err != nil {
		return err
	}
	defer d.close()
	if d.encrypted {
		return d.Sync() // an interrupted attempt may not have synced it
	}
	err = d.unsupported
	if err == nil {
		err = makeAndEncrypt(resolve(path), master)
	}
	if err != nil {
		return dfs.Errorf(dfs.Invalid, "%s cannot be encrypted: %w", path, err)
	}
	return nil
}

func makeAndEncrypt(path string, master *agekey.Key) error {
	if err := makeDirectory(path); err != nil {
		return err
	}
	d, err := openExactly(path)
	if err != nil {
		return err
	}
	defer d.close()
	if d.encrypted { // by another process, just now
		return d.Sync()
	}
	return d.encrypt(master)
}

// makeDirectory is a durable os.MkdirAll.
func makeDirectory(path string) error {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := makeDirectory(filepath.Dir(path)); err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return durable.SyncDir(filepath.Dir(path))
}
