// Package buildinfo is the one metric that all daemons share: which version runs.
package buildinfo
