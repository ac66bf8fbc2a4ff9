// Package malformed gives JSON error responses to requests that net/http cannot parse: a line that is not HTTP, a
// header that is too long, an unsupported version or encoding. net/http answers those itself in plain text, without
// calling a handler. This package replaces that response on the connection by one with the same status and the JSON
// body of every other failure.
//
// The two kinds of response are told apart by timing and not by content. A connection knows whether a handler has
// been given its current request. Whatever is written at another time comes from net/http itself. A server needs
// Listener (or its own Watched connections), Context, State and Handler for that.
package malformed
