// Package mounter runs one 'dfs mount' for each staged volume, so that mounts outlive the node plugin.
// When a mount dies, it mounts again and covers the dead targets. Its mounts end with it, and the next
// mounter finds them in the state directory.
//
// The node plugin posts a Request as JSON to /stage, /resume or /unstage on a Unix socket. A mounter may be
// one release older than the plugin: it refuses a field that it does not know, so new ones are omitted when empty.
//
// Start reading at Run. All work on a volume happens under the turn of its staging path.
package mounter
