// Package sts has the wire format of Amazon's Security Token Service: the parameters of a request,
// the documents of a response, and the errors. Start with Parse.
package sts
