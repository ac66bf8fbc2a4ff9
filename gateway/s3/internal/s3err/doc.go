// Package s3err has Amazon's errors, and translates ours into them. Clients and test suites also
// compare their messages.
package s3err
