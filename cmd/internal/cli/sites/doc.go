// Package sites has the subcommands that reach another site: dfs offsite and dfs import. They parse flags and
// print results; the packages offsite and s3import do the work. A "point" is a restore point: one consistent copy
// of a directory in the archive at a TARGET. In the archive, "packs" hold the data of files, and "pages" their
// names and metadata. To "mend" a file is to replace its lost chunks with bytes from the archive.
package sites
