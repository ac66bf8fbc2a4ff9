// Package settings fills the flags of a daemon from the environment and from a config file. It
// knows no setting itself: the flags say which there are, and read the values. A flag counts
// before its variable, and that before the file.
//
// Start reading at Fill. docs/configuration.md is the same for operators.
package settings
