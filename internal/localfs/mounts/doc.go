// Package mounts tells on which file system a path lies, and whether /etc/fstab wants another there.
package mounts
