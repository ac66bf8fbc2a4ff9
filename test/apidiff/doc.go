// Package apidiff compares client, client/admin, client/transfer and health with the last release.
// A name may be removed or changed only if the newest section of CHANGELOG.md names it.
// Run it with 'make suite NAME=compat'.
//
// It uses golang.org/x/exp/apidiff as a library, because the apidiff command misjudges internal
// packages in two ways. It does not look into an internal type that an exported alias or
// signature exposes, although a program can use its fields and methods. And it reports a break
// when such a type moves to another internal path, which no program can spell.
package apidiff
