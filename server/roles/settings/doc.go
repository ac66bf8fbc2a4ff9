// Package settings fills the flags of a daemon from the environment and from a config file. It knows no setting
// itself: the flags define the settings, and parse their values. A flag overrides its variable, and the variable
// overrides the file.
//
// Start reading at Fill. docs/configuration.md explains the same for operators.
package settings
