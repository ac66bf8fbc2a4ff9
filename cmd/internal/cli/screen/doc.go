// Package screen writes how a cluster is for a terminal: the first screen of `dfs status`, and
// the frames of `dfs top`. It returns text, and does no I/O.
package screen
