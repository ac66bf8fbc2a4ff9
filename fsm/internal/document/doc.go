// Package document writes and reads the JSON documents of a snapshot. Each field of a
// record is named once, in one method that goes both ways:
//
//	func (m *member) code(x *document.Coder) {
//		for x.Fields() {
//			document.Text(x, "id", &m.id)
//			document.SomeNumber(x, "term", &m.term, math.MaxUint64)
//		}
//	}
//
// The order is that of the written bytes, which are the same for the same state on every
// NameNode. A reader takes the fields of a record in any order, and is strict about all
// else: what it does not know could make its state differ from that of the others.
//
// Where to start:
//
//   - coder.go: a document, its sections and its records
//   - fields.go: one function for each kind of field
//   - pipeline.go: large sections, which are read on two processor cores
//   - read.go, write.go: the JSON that they are made of
//
// It knows nothing of what the records mean, and does no I/O but through the reader or
// writer that it is given.
package document
