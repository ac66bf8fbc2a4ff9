package clientcore

// Handle holds a value of a public type that only this module may use. Programs outside cannot import this
// package, so they can neither make a Handle nor call Of.
type Handle[T any] struct{ value T }

// NewHandle wraps a value.
func NewHandle[T any](value T) Handle[T] { return Handle[T]{value} }

func (h Handle[T]) unwrap() T { return h.value }

// Of returns the value of a Handle, or of what embeds one. For a *client.Client that is its Session with
// the methods in client/internals.go.
func Of[T any](holder interface{ unwrap() T }) T { return holder.unwrap() }
