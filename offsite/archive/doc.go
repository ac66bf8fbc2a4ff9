// Package archive writes and reads the objects of an off-site archive, which
// docs/dev/disk-formats.md describes. It knows no cluster, and no store but through Store.
//
// An archive has restore points, or points for short. A point lists pages, a page lists entries (files and
// directories), and an entry refers to blobs: compressed pieces of chunks, which are stored together in packs.
// A run is one execution of the backup, which adds one point.
//
// Every object is written once, named by its SHA-256, and begins with a random salt. So nobody can
// take a name in advance, and no run depends on an old object that a prune may be deleting.
//
// All that is read is untrusted. Damage is a dfs.Corrupt error. A missing object is damage, and so is a pack or a
// page that the store fails to return although it works for other objects.
// Any other error says that the store could not be asked or that the key does not fit, and must
// never be taken for damage or absence.
package archive
