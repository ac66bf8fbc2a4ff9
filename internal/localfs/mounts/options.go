package mounts

import (
	"slices"
	"strings"
)

// ignored are the options that are meant for mount(8) itself, or that name a behaviour which cannot be changed.
var ignored = strings.Fields("defaults auto noauto nofail _netdev user users nouser owner group comment " +
	"dev nodev suid nosuid async atime noatime nodiratime relatime default_permissions acl user_xattr user_id group_id max_read")

// IgnoresOption tells whether a mount option, named without its value, is accepted and has no effect.
// /etc/fstab and the CSI driver accept the same ones.
func IgnoresOption(name string) bool {
	return slices.Contains(ignored, name) || strings.HasPrefix(strings.ToLower(name), "x-")
}
