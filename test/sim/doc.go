// Package sim runs clusters of separate daemons in virtual time, with the shipped defaults, under
// faults that overlap with each other and with concurrent users. cmd/internal/simulation does the
// same for 'dfs server', with all features but one user at a time.
//
// During the faults it checks safety: nothing acknowledged is lost, a rejection
// changes nothing, and calls are linearizable. While a quorum is undisturbed, and after the faults,
// it checks liveness: writes succeed within a bound, and repair ends.
//
// Every fourth history has readers beside a --writeback mount on a slow link (mount_test.go), and
// another fourth a default mount that searches what another client changes (searcher_test.go). Each
// ends with a disaster: machines are rolled back (rollback_test.go), or a namespace backup is
// restored (restore_test.go). files_test.go has the model of what a file held at what time.
//
//   - With a minority of the NameNodes rolled back, nothing is lost that had a replica on another
//     machine, and fsck names the rest.
//   - With a majority, the status reports it unless a survivor leads. No garbage is collected, and a
//     recovery from the survivor brings the same files back.
//   - With all of them, or after a restore, the files are as they were in the images or the backup.
//
// A seed repeats the faults but not the scheduling, so a failure prints its history and the
// end of the cluster's log. Repeat a seed with -count to meet a rare failure again.
package sim
