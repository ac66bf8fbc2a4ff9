// Package openfiles holds what mounts have open: the files that their sessions pin, and the locks of
// fcntl(2) and flock(2) on those. A session is the lease of one mount, named by its token. A pin keeps
// an open file in existence even if it is deleted. Every lock belongs to a pin, and ends with it.
package openfiles
