// Package protocols tests gateways and the mount as processes of their own, with other people's tools
// and suites, and kills them. 'make suite NAME=faces' runs it.
package protocols
