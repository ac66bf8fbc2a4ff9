package waiting

import "context"

// Semaphore has as many slots as its channel has capacity. With the nil Semaphore, Take never waits.
type Semaphore chan struct{}

// Take waits for a slot. It fails only when ctx ends.
func (s Semaphore) Take(ctx context.Context) error {
	if s == nil {
		return nil
	}
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Give releases a slot.
func (s Semaphore) Give() {
	if s != nil {
		<-s
	}
}

// Hold tries to take a slot without waiting, and tells whether the caller now has one. The caller keeps that fact in
// *held, so that repeated calls take no second slot.
func (s Semaphore) Hold(held *bool) bool {
	if !*held {
		select {
		case s <- struct{}{}:
			*held = true
		default:
		}
	}
	return *held
}

// LetGo releases the slot that Hold took, if *held says that it took one.
func (s Semaphore) LetGo(held *bool) {
	if *held {
		s.Give()
	}
	*held = false
}
