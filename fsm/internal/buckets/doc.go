// Package buckets is the part of the replicated state that holds the owner and the access settings
// of directories, by their IDs. A copy of a directory has another ID, and so no settings.
package buckets
