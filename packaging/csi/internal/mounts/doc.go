// Package mounts reads the kernel's mount table, and makes and removes bind mounts of volumes. Nothing
// here waits for a mount's process without a time limit, and all of it works on a dead mount.
// A mount is dead when its 'dfs mount' process has ended. A target is the path at which a pod gets a volume.
package mounts
