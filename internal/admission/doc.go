// Package admission decides whom a daemon serves when not everybody can be served,
// and how long it waits for bytes. It knows nothing of what is asked.
//
// Four things run out, and each has a type that hands it out:
//
//   - Slots bounds the requests of a class that are served at a time. A slot is taken
//     only when the body of the request is here, so that nobody holds one by being slow.
//   - Budget bounds the bytes that bodies, decoded requests and responses take.
//   - Connections bounds the connections, and closes quiet ones for new ones. It also
//     bounds what the kernel holds for each, with BoundUnsent.
//   - Pace bounds the time that a body may take to come, or a response to be taken, by
//     what has moved, never by what was announced.
//
// All of them are shared in the same way: a client address gets more as long as it
// holds less than three times what is free. So one address alone gets three quarters,
// many addresses get equal shares, and something is always left for a new address.
//
// Memory is what a process may take in all; the sizes of the others follow from it.
//
// Where to start: Slots.Take, Budget.Open, Pace.Body.
package admission
