// Package mounter runs one 'dfs mount' for each staged volume, so that mounts outlive the node plugin. A volume is
// mounted at its staging path, and the node plugin bind-mounts that at one target path for each pod. When a mount
// dies, the mounter mounts the volume again and covers the targets: it binds the new mount over the dead one. The
// mounts end with the mounter, and the next mounter finds their records in the state directory.
//
// An exclusive mount holds a lease that keeps other nodes from mounting the volume. When no pod uses such a mount, it
// is idle, and the mounter releases it: the mount ends, but the volume stays staged. A mount is fenced when it will
// never work again: it has lost its exclusive lease, or the namespace was restored.
//
// The node plugin posts a Request as JSON to /stage, /resume or /unstage on a Unix socket. A mounter may be one
// release older than the plugin. It refuses a field that it does not know, so new fields are omitted when empty.
//
// Start reading at Run. All work on a volume happens under the lock of its staging path.
package mounter
