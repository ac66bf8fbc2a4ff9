// Package upload is the files in the making, and the pools of chunks that are reserved for small
// files. It knows chunks by their IDs: package storage allocates and seals them, and package fsm
// makes files of them.
//
// A chunk is promised while it is allocated to an open upload and no DataNode holds it. It is sealed once it is
// part of the upload's file: a commit has named it, or the upload has adopted it from an existing file.
//
//   - upload.go: one upload, one pool; table.go: all that are open
//   - bounds.go: how much may be open, and promised to it
//   - snapshot.go: their records in files.json
package upload
