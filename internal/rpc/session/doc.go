// Package session is what the public packages client and client/admin have in
// common: the calls to the NameNodes of one cluster, with the patience and the
// errors of a client. It lets admin work with the connections of a client
// without the types of this module's inside in the API of either.
package session
