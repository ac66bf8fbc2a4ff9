package outbox

// Bounds reports how full the table is.
func (t *Table) Bounds(report func(name string, used, limit int)) {
	longest := 0
	for _, w := range t.webhooks {
		longest = max(longest, len(w.Events))
	}
	report("webhooks", len(t.webhooks), maxWebhooks)
	report("events_of_one_webhook", longest, MaxEvents)
}
