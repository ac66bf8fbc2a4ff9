// Package miniopolicy rewrites MinIO's policies so that they mean the same here. The language is
// Amazon's in both places, but MinIO reads some resources and actions in its own way, and applies a
// bucket policy only to callers without a key.
package miniopolicy
