// Package backups holds the snapshot schedules of directories, and what the runners of off-site
// copies have reported. It knows no files: package fsm joins it with the tree.
package backups
