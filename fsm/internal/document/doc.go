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
// A writer writes the fields in the order of these calls, so the same state gives the same bytes
// on every NameNode. A reader accepts the fields of a record in any order, and is strict about all
// else: to skip an unknown field could make its state differ from that of the other NameNodes.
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
