//go:build !linux

package cli

// hideSecretArguments does nothing: only a server runs for long with a secret argument, and it needs Linux.
func hideSecretArguments() {}
