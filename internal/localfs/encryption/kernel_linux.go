package encryption

import (
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The ioctls are described in the kernel's Documentation/filesystems/fscrypt.rst.

const (
	ext4RootInode  = 2
	btrfsIocFSInfo = 0x8400941f // BTRFS_IOC_FS_INFO
)

func ioctl(dir *os.File, request uintptr, argument unsafe.Pointer) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, dir.Fd(), request, uintptr(argument)); errno != 0 {
		return errno
	}
	return nil
}

// getPolicy returns the policy of a directory. Errors: errNoFeature, errNoFscrypt.
func getPolicy(dir *os.File) (policy, error) {
	var arg unix.FscryptGetPolicyExArg
	arg.Size = uint64(len(arg.Policy))
	switch err := ioctl(dir, unix.FS_IOC_GET_ENCRYPTION_POLICY_EX, unsafe.Pointer(&arg)); {
	case errors.Is(err, unix.ENODATA): // it could be encrypted, and is not
		return policy{}, nil
	case errors.Is(err, unix.EOPNOTSUPP) && fileSystemType(dir) == unix.EXT4_SUPER_MAGIC:
		return policy{}, errNoFeature
	case errors.Is(err, unix.EIO), errors.Is(err, unix.EUCLEAN), errors.Is(err, unix.EBADMSG): // the disk or the file system is damaged
		return policy{}, err
	case err != nil: // file systems without fscrypt, and sandboxes, refuse in many ways
		return policy{}, errNoFscrypt
	}
	v2 := (*unix.FscryptPolicyV2)(unsafe.Pointer(&arg.Policy))
	if v2.Version != unix.FSCRYPT_POLICY_V2 {
		return policy{encrypted: true}, nil // another tool has set it, and supplies its key
	}
	var status unix.FscryptGetKeyStatusArg
	status.Key_spec.Type = unix.FSCRYPT_KEY_SPEC_TYPE_IDENTIFIER
	copy(status.Key_spec.U[:], v2.Master_key_identifier[:])
	if err := ioctl(dir, unix.FS_IOC_GET_ENCRYPTION_KEY_STATUS, unsafe.Pointer(&status)); err != nil {
		return policy{}, fmt.Errorf("ask for the status of its key: %w", err)
	}
	return policy{encrypted: true, keyID: hex.EncodeToString(v2.Master_key_identifier[:]), locked: status.Status != unix.FSCRYPT_KEY_STATUS_PRESENT}, nil
}

// addKey gives a key to the file system of a directory, which keeps it until it is unmounted.
func addKey(dir *os.File, key []byte) (keyID string, err error) {
	var arg struct {
		unix.FscryptAddKeyArg
		raw [keySize]byte
	}
	defer clear(arg.raw[:])
	arg.Key_spec.Type = unix.FSCRYPT_KEY_SPEC_TYPE_IDENTIFIER
	arg.Raw_size = uint32(copy(arg.raw[:], key))
	err = ioctl(dir, unix.FS_IOC_ADD_ENCRYPTION_KEY, unsafe.Pointer(&arg))
	if errors.Is(err, unix.EDQUOT) {
		return "", errors.New("this user has too many keys in the kernel; raise the sysctls kernel.keys.maxkeys and kernel.keys.maxbytes")
	}
	return hex.EncodeToString(arg.Key_spec.U[:unix.FSCRYPT_KEY_IDENTIFIER_SIZE]), err
}

// setPolicy makes the kernel encrypt an empty directory, with a key that addKey has added.
func setPolicy(dir *os.File, keyID string) error {
	arg := unix.FscryptPolicyV2{
		Version:                   unix.FSCRYPT_POLICY_V2,
		Contents_encryption_mode:  unix.FSCRYPT_MODE_AES_256_XTS,
		Filenames_encryption_mode: unix.FSCRYPT_MODE_AES_256_CTS,
		Flags:                     unix.FSCRYPT_POLICY_FLAGS_PAD_32,
	}
	if _, err := hex.Decode(arg.Master_key_identifier[:], []byte(keyID)); err != nil {
		return err
	}
	return ioctl(dir, unix.FS_IOC_SET_ENCRYPTION_POLICY, unsafe.Pointer(&arg))
}

// getAttribute returns the wrapped key in a directory's attribute, or nil. Errors: errDamaged if it is too large.
func getAttribute(dir *os.File) ([]byte, error) {
	value := make([]byte, maxAttribute)
	switch n, err := unix.Fgetxattr(int(dir.Fd()), attribute, value); {
	case errors.Is(err, unix.ENODATA):
		return nil, nil
	case errors.Is(err, unix.ERANGE):
		return nil, errDamaged
	case err != nil:
		return nil, err
	default:
		return value[:n], nil
	}
}

// setAttribute writes the attribute atomically. Unless replace is set, it fails with fs.ErrExist if that exists.
func setAttribute(dir *os.File, value []byte, replace bool) error {
	flags := unix.XATTR_CREATE
	if replace {
		flags = 0
	}
	err := unix.Fsetxattr(int(dir.Fd()), attribute, value, flags)
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.ERANGE) {
		return fmt.Errorf("there is no room for an attribute of %d bytes: the disk is full, or its blocks are too small for a post-quantum master key", len(value))
	}
	return err
}

func fileSystemType(dir *os.File) uint32 {
	var stat unix.Statfs_t
	if unix.Fstatfs(int(dir.Fd()), &stat) != nil {
		return 0
	}
	return uint32(stat.Type)
}

// isInMemory tells whether a directory is on tmpfs or ramfs, which a reboot empties.
func isInMemory(dir *os.File) bool {
	kind := fileSystemType(dir)
	return kind == unix.TMPFS_MAGIC || kind == unix.RAMFS_MAGIC
}

// isRoot tells whether a directory is the root of an ext4. A bind mount of another directory is not.
func isRoot(dir *os.File) bool {
	var stat unix.Stat_t
	return unix.Fstat(int(dir.Fd()), &stat) == nil && stat.Ino == ext4RootInode && fileSystemType(dir) == unix.EXT4_SUPER_MAGIC
}

// devicesOf returns the directories in sysfs of the block devices that hold a file's file system.
func devicesOf(file *os.File) (devices []string) {
	if fileSystemType(file) != unix.BTRFS_SUPER_MAGIC {
		var stat unix.Stat_t
		if unix.Fstat(int(file.Fd()), &stat) != nil {
			return nil
		}
		return []string{fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(uint64(stat.Dev)), unix.Minor(uint64(stat.Dev)))}
	}
	// The device number of btrfs is that of no block device, and it may span several.
	var info struct { // struct btrfs_ioctl_fs_info_args, of 1024 bytes; id is the file system's UUID
		_  [2]uint64
		id [16]byte
		_  [992]byte
	}
	if ioctl(file, btrfsIocFSInfo, unsafe.Pointer(&info)) != nil {
		return nil
	}
	dir := fmt.Sprintf("/sys/fs/btrfs/%x-%x-%x-%x-%x/devices/", info.id[:4], info.id[4:6], info.id[6:8], info.id[8:10], info.id[10:])
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil
	}
	for _, entry := range entries {
		devices = append(devices, dir+entry.Name())
	}
	return devices
}
