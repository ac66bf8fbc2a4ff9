// Package backups holds the snapshot schedules of directories, and what the runners of off-site
// copies have reported. A runner is the client process that copies a directory to a target outside the cluster,
// and each complete run leaves a restore point there. The package knows no files: package fsm joins it with the tree.
package backups
