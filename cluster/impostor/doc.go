// Package impostor lets tests pose as a NameNode: it connects to a Raft port with any greeting (wire.Hello), and
// then speaks raft's protocol.
package impostor
