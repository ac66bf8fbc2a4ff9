// Package digest has the ten checksum algorithms of S3. Values are in base64, as S3 writes them.
// Parse finds one; Concat and Composite make the checksum of an object from those of its parts.
package digest
