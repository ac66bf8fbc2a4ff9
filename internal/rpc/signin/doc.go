// Package signin has the two calls with which the dashboard signs a person in at an identity provider.
package signin
