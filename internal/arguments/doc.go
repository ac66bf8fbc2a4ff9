// Package arguments reads what is typed on a command line, and says what is wrong with
// it: sizes, durations, lists, and the addresses of NameNodes, for both flag packages. An Error is
// the caller's mistake, which ends a program with exit code 2.
package arguments
