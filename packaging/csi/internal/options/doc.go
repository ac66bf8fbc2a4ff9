// Package options parses what users write in StorageClasses and PersistentVolumes: parameters, attributes,
// access modes and mount options. It refuses anything unknown with an INVALID_ARGUMENT error that names it.
package options
