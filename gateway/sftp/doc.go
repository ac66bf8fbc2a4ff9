// Package sftp is the protocol that speaks SFTP, version 3, with OpenSSH's extensions posix-rename,
// statvfs, hardlink and fsync. golang.org/x/crypto/ssh carries it, and the request server of
// github.com/pkg/sftp reads and writes the packets. docs/connect/sshfs.md has the mapping.
//
//   - server.go: the host key, who may log in, and the bounds of connections
//   - turnstile.go: one request at a time, in the order in which they were sent
//   - session.go: the requests that name a path
//   - handle.go, file.go: an open file, whose changes nobody else sees before it is closed or synced
//   - space.go: the rejection of a write for which there is no space or quota
//   - listing.go: directories, and the attributes of an entry
package sftp
