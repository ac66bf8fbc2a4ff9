// Package plugin has what the controller and the node plugin share: the gRPC server, the identity
// service, and the status codes of errors.
package plugin
