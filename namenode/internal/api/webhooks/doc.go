// Package webhooks answers the requests that add, list and remove webhooks, and, on the leader,
// delivers the events that the state machine has queued for them: in order, and at least once.
// It also serves listeners, which ask for the same events without a rule.
package webhooks
