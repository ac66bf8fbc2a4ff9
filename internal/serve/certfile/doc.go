// Package certfile keeps a certificate that is read from files up to date, so that a renewal
// needs no restart.
package certfile
