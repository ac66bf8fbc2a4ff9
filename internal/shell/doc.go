// Package shell writes users' text into commands that an operator may paste.
package shell
