// Package webhooks answers the requests that add, list and remove webhooks, and, on the leader,
// delivers the events that the state machine has queued for them: in order, and at least once.
// It also serves listeners, clients that poll for the same events without a notification rule on the bucket.
package webhooks
