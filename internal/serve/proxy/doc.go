// Package proxy decides whose forwarded headers count, and applies them. A server calls Resolve
// once, before anything else looks at a request. From then on RemoteAddr, TLS and Host describe
// the client's connection to the proxy, so no other code reads these headers.
//
// Forwarded and X-Real-IP are not read: a proxy that sets X-Forwarded-For passes them on as the
// client has written them.
package proxy
