// Package escape maps the names of Linux, which are any bytes, to those of a cluster, which are UTF-8
// without control characters.
//
// A name that the cluster accepts is stored as it is. Any other becomes "~xHASH~TEXT": TEXT is the name
// with %XX for each offending byte and for '%', and HASH is 64 bits of its SHA-256. A stored name is
// decoded only if encoding the result gives it back, so none that came about otherwise changes.
package escape
