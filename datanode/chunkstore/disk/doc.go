// Package disk is the disk below a data directory, made so that nobody has to trust
// it: it may hang, fill up, refuse, lie, fail or vanish, and whoever uses it is told
// in time. It knows of files and of room, and not what the files are for.
//
// Start reading at Disk. There are four things that it does:
//
//   - System (system.go) is the operating system, with a Hook in front by which
//     tests make any operation fail or hang, and with somebody behind who learns from
//     what was refused. Nothing is opened that is no regular file (openfile.go).
//   - A Task (tasks.go) is work that may hang. Who began it waits for a while and goes
//     on without it; until the task has ended after all, the disk is stalled: it is
//     given nothing new, and who reads is sent elsewhere at once.
//   - Free space (freespace.go, space.go, fullness.go): what the file system says is free, less a
//     reserve, plus the trash, which is given up for what needs the room (trash.go).
//     What was refused all the same is remembered until it is taken again.
//   - Trouble (disk.go, trial.go): a failed fsync ends writing for good; reads that
//     fail one after the other, or a disk that is unresponsive for minutes, end it all.
//
// Several disks are looked at together by Choose, OnEach and SpaceOf.
//
// # Lock order
//
//  1. Disk.allocation: one file at a time asks for space and takes it. Held during I/O.
//  2. Disk.mu: all that is known of the disk. The only I/O under it is closing files when
//     the last task of a closed disk has ended, which takes Segments.mu.
package disk
