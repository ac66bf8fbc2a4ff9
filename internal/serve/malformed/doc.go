// Package malformed answers what is no request: a line that is not HTTP, a header
// that is too long, a version or an encoding that is not spoken here. The server of
// net/http answers these itself, before there is a request for any handler, with a
// line of plain text. Here they get the status of HTTP and the JSON body of every
// other failure.
//
// Nothing of a response is looked at to find out whose it is: a connection knows
// whether it is between two requests, and what is written then is the server's own.
package malformed
