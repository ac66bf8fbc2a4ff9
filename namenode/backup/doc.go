// Package backup writes and reads backups: the documents of a snapshot, and
// what it takes to know, years later and on another machine, what they are of.
// A Scheduler keeps some on a Shelf, on schedule.
//
// Where to start: Write, Read and Verify in backup.go know streams and states only;
// scheduler.go knows what to keep, and shelf.go and package bucket where; latest.go chooses one to restore.
package backup
