// Package members keeps the addresses of a cluster's NameNodes in a file, so that a client or a
// server finds the cluster when those that it was given are gone. A file has one base URL a line.
package members
