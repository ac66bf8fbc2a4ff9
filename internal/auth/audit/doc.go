// Package audit keeps a file that says who has asked a NameNode for what: one line of JSON
// for each call. No call waits for the file. When the disk is too slow or full, lines are
// dropped, and the next line says how many.
package audit
