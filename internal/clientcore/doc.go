// Package clientcore and those below it are the machinery behind package client. The other packages of this
// module use it where the public API is not enough.
//
//   - Session, here, has the connections to one cluster. The function Of gets it from a *client.Client.
//   - upload and download move the bytes of files, and localfile is their local end. writebuffer edits a file in place.
//   - namenodes and datanodes make the requests, and waiting decides how long those wait.
package clientcore
