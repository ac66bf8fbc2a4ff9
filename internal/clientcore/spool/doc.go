// Package spool keeps the pages of drafts that wait for their commit, in local files without a
// name, within a bound that all share.
//
// Start reading at Spool, then Changes.
package spool
