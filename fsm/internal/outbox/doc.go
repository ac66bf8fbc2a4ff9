// Package outbox is the part of the replicated state that holds the webhooks, and for each the
// events that it has not acknowledged. An event is added by the command that causes it, so no
// change of leader loses one. History keeps the latest events for listeners, outside the state.
package outbox
