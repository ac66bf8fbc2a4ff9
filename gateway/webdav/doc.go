// Package webdav is the protocol that speaks WebDAV, class 2 (RFC 4918). Each change is one command at
// the NameNodes, which also check its locks and conditions; so gateways share nothing.
// docs/connect/webdav.md has the mapping.
//
//   - protocol.go: authentication, dispatch by method, and error responses
//   - conditions.go, ifheader.go: what must hold for a change
//   - read.go: GET, and the listing for browsers
//   - write.go: PUT, MKCOL, DELETE, COPY, MOVE
//   - propfind.go, proppatch.go, locks.go, and xml.go for their bodies
//
// It does not build on golang.org/x/net/webdav, since every method would have to be replaced. That handler
// publishes a PUT whose body broke off, deletes the target of a COPY or MOVE in a step of its own,
// knows neither shared locks nor entity tags in the If header, takes a lock around each change, and
// for PROPFIND reads a whole directory into memory and opens each entry. Its parsers are not
// exported.
package webdav
