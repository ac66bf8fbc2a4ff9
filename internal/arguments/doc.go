// Package arguments parses command-line arguments and environment variables, such as sizes, durations, lists and
// paths, and says what is wrong with them. Its flag values work with both flag packages: the standard library's, and
// pflag. An Error is the user's mistake, which ends a program with exit code 2.
package arguments
