// Package encryption keeps the directories of a daemon encrypted at rest. The kernel encrypts,
// through fscrypt; this package supplies the keys, and recognizes directories on dm-crypt.
//
// Each directory has a random key and a version 2 policy. The key is encrypted to the master key
// with age, and kept in the directory's extended attribute user.dfs.key, which can be read while
// the directory is locked. Files outside the directory have copies of it.
//
// In a locked directory every name seems to be missing. So a daemon calls Keyring.Unlock before it
// looks at a directory, and Keyring.Prepare before it makes the first file in a new one.
//
// keyring.go has the state of a process, and watch.go the checks while it runs, and rotation.
// directory.go unlocks and encrypts one directory, and copies.go keeps the copies of its key.
// masterkey.go is the key file and the format of a wrapped key, and required.go the record that a
// cluster admits no plain directory. devices.go finds dm-crypt, and kernel_linux.go has the ioctls.
//
// Lock order: Keyring.mending before Keyring.mu, which is never held during a system call.
package encryption
