// Package openfiles holds what mounts have open: the files that their sessions pin, and the locks of
// fcntl(2) and flock(2) on those. Every lock belongs to a pin, and ends with it.
package openfiles
