// Package options parses what users write in StorageClasses and PersistentVolumes: parameters, attributes,
// access modes and mount options. What it does not know is INVALID_ARGUMENT, and is named.
package options
