// Package localread is the interface through which a server's gateway and dashboard read the replicas
// of its DataNode without a socket. Package datanode implements it, and package client verifies the bytes.
package localread
