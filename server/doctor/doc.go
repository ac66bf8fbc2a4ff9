// Package doctor checks a machine and its cluster, before and after a start, and says what to do
// about each thing that it finds. It changes nothing: the file with which it tests a disk is unlinked
// before it is written.
//
//   - doctor.go: what is checked, in which order
//   - machine.go: ports, open files, the secret file, names
//   - disk.go: directories, their mounts, and fsync
//   - cluster.go: what the status of the cluster says, and how it looks from here
//   - address.go: the addresses that the servers share
//   - encryption.go: encryption at rest
package doctor
