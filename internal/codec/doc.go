// Package codec writes and reads the fields of commands in the log, and of the items of a
// batch. Each such type lists its fields once, in one method that both writes and reads:
//
//	func (c *Mkdir) code(x *codec.Coder) {
//		x.Path(&c.Path)
//		x.Bool(&c.Parents)
//	}
//
// Fields have no tags and none can be skipped: a NameNode that does not understand all of
// an entry must not apply it.
package codec
