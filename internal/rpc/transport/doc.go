// Package transport carries HTTP/1.1 requests on the goroutine of the caller.
//
// The Transport of net/http hands each request to two goroutines of its
// connection and waits for both; for calls of some hundred bytes that costs more
// than the call. This package's Transport is an http.RoundTripper, too: it writes the
// request, reads the response, and puts the connection away until the next one,
// without handing anything to anybody. Only a body that is too large for the
// buffers of a socket has a goroutine beside it, which reads the response: a server
// may refuse long before it has the whole body.
//
// It speaks HTTP/1.1 to this project's own servers, inside TLS if Config.Handshake is set. It has no proxy, redirects,
// cookies, compression or upgrade, and sends only request bodies of known length. It refuses whatever it does not
// understand. The "head" of a message is its request or status line together with its header fields.
//
// Where to start: Transport.RoundTrip in transport.go; exchange.go is one request
// and its response on one connection, pool.go what happens to connections in between.
package transport
