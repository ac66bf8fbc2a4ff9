// Package inventory knows which chunks are held, where each lies, and what of that is
// still to be reported.
//
// Start reading at Inventory. A Report is what has changed since the last one that was
// acknowledged; with a Page it is part of the full inventory. Reports and answers may
// be lost, so the changes of an unacknowledged report go into the next one. The chunks are in a table
// that is made for millions (table.go).
//
// An inventory has no lock, waits for nobody and does no I/O.
package inventory
