// Package mounts reads the kernel's mount table, and makes and removes bind mounts of volumes. Nothing
// here waits for a mount's process without a time limit, and all of it works on a dead mount.
package mounts
