// Package gc finds what no file and no upload uses any more, and decides
// which DataNodes are to give it up. It knows no network, no Raft and no clock:
// it is given the state and the time, and returns what to do.
//
//   - plan.go: Plan chooses replicas of garbage, and orphans, that are old enough
//   - grace.go: Grace tells what is old enough, by the caller's own clock
//   - hold.go: Hold tells what stays for longer, while a DataNode has space
//   - order.go: Order is the work of a command to delete
//
// Garbage stays garbage: a history issues each ID once, and no command brings a
// reference back. So a plan that is carried out late does no harm. Decision 0010
// says what protects the chunks after a rollback, which begins another history.
package gc
