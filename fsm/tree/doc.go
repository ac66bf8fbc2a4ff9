// Package tree is the files and directories of the replicated state. It knows chunks only
// by their IDs, and nothing of uploads, nodes and levels. An inode in a tree is replaced and
// never changed, so a tree is copied in O(1). A change that is refused changes nothing.
//
// Terms:
//
//   - A record is one Inode value. A file with hard links has one record for each name.
//   - The present is the live tree. The past is the old records that only snapshots still show (history.go).
//   - A hidden root is a parent ID that no path leads to, such as Trash or Discarded (tree.go).
//   - A place is a Location: a name in a directory, whose parents may be missing (change.go).
//   - An alias is the name of a file whose S3 key cannot be its path. Its rest is the end of that key (alias.go).
//   - A slot is where the object with an S3 key is or would be (alias.go).
//   - An epoch is the time between two snapshots of directories (history.go).
//   - An implicit directory is one that nobody has made on purpose, such as the parent of an S3 key.
//   - A payer of a record is a directory whose usage and quota count that record (usage.go).
//   - A long list of chunks is packed into shared pages. Owning pages also hold the chunk references (pageowners.go).
//   - A clock is a time of the replicated state, in Unix milliseconds.
//   - "A snapshot of the state" is Raft's snapshot. Any other snapshot is that of a directory.
//
// A Tree has these parts. Each changes only its own fields, and is handed the parts that it reads.
//
//   - index (index.go, extent.go): the present inodes, and how deep each directory reaches
//   - history (history.go): snapshots of directories, and the inodes that only they still show
//   - accounts (usage.go): the usage of each directory, and quotas
//   - trashBin (trash.go): the origin of what can be restored; trashpurge.go replays the purges of level 12
//   - copyJobs (copy.go): copies of trees that are in progress
//   - pinTable (pins.go): files that sessions have open
//   - linkTable (hardlinks.go): the records of files that have several names
//   - fragmentTable (content.go): files that compaction has to look at
//   - pageTable (pages.go, pageowners.go, pagerecords.go): the parts of chunk lists that records share
//   - bucketTable (bucket.go): directories that are versioned
//
// Tree itself owns the ID counter and the chunk references, and keeps the parts consistent:
//
//   - steps.go: Supersede and Modify, through which commands change names and inodes
//   - link.go: insert and remove, which tell every part of a change
//   - tree.go, find.go, change.go: paths, inodes that have left theirs, and places for new names
//   - object.go, alias.go, versions.go, objectlist.go: keys of S3, their versions, and their listing
//   - discard.go: deletion in bounded steps; snapshots.go: taking and deleting snapshots; rehearsal.go: what that would free; undo.go
//   - content.go, editor.go, pageedit.go: extent maps; offsets.go: ranges of plain lists; plaincopy.go: their bytes as whole chunks, for older clients
//   - read.go, entry.go: listings, in the present and in snapshots
//   - records.go, validate.go: files.json, and what is checked when it is read
package tree
