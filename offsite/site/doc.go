// Package site joins package offsite with a cluster: a Runner makes restore points of its
// snapshots, and a Destination restores into it and mends its files.
package site
