// Package batch lets those who ask for something at the same time share the way
// there: changes a log entry, and commits a question to a DataNode.
package batch
