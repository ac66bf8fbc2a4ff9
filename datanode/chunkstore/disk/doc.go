// Package disk wraps the disk below a data directory. A disk may hang, fill up, refuse, lie, fail or vanish,
// and this package tells its callers so in bounded time. It knows files and free space, but not what the files
// are for.
//
// Start reading at Disk. There are four things that it does:
//
//   - System (system.go) makes the file system calls. A Hook lets tests make any operation fail or hang, and
//     a callback records refused writes. Only regular files are opened (openfile.go).
//   - A Task (tasks.go) is work that may hang. Its caller waits for a bounded time and
//     then continues without it. Until the task ends, the disk is stalled: it gets no new
//     files, and if the task is a read, other readers are sent elsewhere at once.
//   - Free space (freespace.go, space.go, fullness.go): what the file system says is free, less a
//     reserve, plus the trash, which is emptied when the space is needed (trash.go).
//     A write that is refused despite these figures is remembered until a similar one succeeds.
//   - Trouble (disk.go, trial.go): a failed fsync ends writing for good. A disk is taken out of service when
//     several reads in a row fail, or when it is unresponsive for minutes.
//
// Several disks are looked at together by Choose, OnEach and SpaceOf.
//
// # Lock order
//
//  1. Disk.allocation: one file at a time asks for space and takes it. Held during I/O.
//  2. Disk.mu: all that is known of the disk. The only I/O under it is closing files when
//     the last task of a closed disk has ended, which takes Segments.mu.
package disk
