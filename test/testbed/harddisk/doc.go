// Package harddisk is a model of a hard disk with ext4 on it. It counts seeks and flushes, and adds up
// the time that the disk would be busy. Tests assert the counts, which hardly depend on the machine.
//
// The disk is a file that a child process serves by FUSE (device.go), under a loop device with direct
// I/O. Its mechanics are in model.go. Start reading at New, which needs root.
package harddisk
