// Package ctxio makes a long read or write end with a context.
package ctxio
