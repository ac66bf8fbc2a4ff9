// Package envelope is what a log entry has around its commands: the format, the time, the request
// and who has asked. It knows a command only by its number; package fsm writes and reads the fields.
//
//   - head.go: an entry of one command
//   - group.go: an entry of several
package envelope
