// Package leak fails a test when a secret shows where none may: in a log, a metric, an
// argument list, or a file that a daemon has written. Only tests import it.
//
// The secrets that a test makes are its markers. They are random, so a match is no
// accident. Start reading at Watch.
package leak
