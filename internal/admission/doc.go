// Package admission is the admission control of a daemon: it decides which requests are served under overload, and
// how long a slow client is waited for. It does not look at the content of requests.
//
// Four resources are limited, each by one type:
//
//   - Slots bounds the requests of a class that are served at a time. A slot is taken only
//     once the body of the request has arrived, so that a slow client cannot hold one.
//   - Budget bounds the bytes that bodies, decoded requests and responses take.
//   - Connections bounds the connections, and closes quiet ones for new ones. It also
//     bounds what the kernel holds for each, with BoundUnsent.
//   - Pace bounds the time for receiving a body or sending a response. That time depends on
//     the bytes that have moved, never on the announced length.
//
// Slots and bytes are shared among client addresses by one rule: an address is within its share as long as it holds
// less than three times what is free. So one address alone gets three quarters, many addresses get equal shares, and
// something is always left for a new address.
//
// Memory is what a process may take in all; the sizes of the others follow from it.
//
// Where to start: Slots.Take, Budget.Open, Pace.Body.
package admission
