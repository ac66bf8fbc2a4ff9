// Package port gives tests ports that stay theirs while nobody listens on them. The
// system hands a port that was closed to the next who asks for any, and the tests of
// several packages run side by side: a node could not start again where it was, or
// somebody would answer at an address that is meant to be dead.
//
// Inside virtual.Run the same functions use the test's network in memory, so a test bed that
// is built on them serves both kinds of test.
package port
