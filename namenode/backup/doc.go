// Package backup writes and reads backups of the namespace. A backup holds the documents of a Raft snapshot, and a
// header that identifies them years later and on another machine. A Scheduler writes backups regularly to a Shelf,
// which is a directory or an S3 bucket.
//
// Where to start: Write, Read and Verify in backup.go know streams and states only;
// scheduler.go knows what to keep, and shelf.go and package bucket where; latest.go chooses one to restore.
package backup
