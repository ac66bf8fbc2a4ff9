package waiting

import "context"

// Semaphore lets only so many go on at once. The nil Semaphore lets all.
type Semaphore chan struct{}

// Take waits for a slot. It fails only when ctx ends.
func (t Semaphore) Take(ctx context.Context) error {
	if t == nil {
		return nil
	}
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Give releases a slot.
func (t Semaphore) Give() {
	if t != nil {
		<-t
	}
}

// Hold takes a slot without waiting, unless *held says that the caller has one already. It updates and returns
// *held.
func (t Semaphore) Hold(held *bool) bool {
	if !*held {
		select {
		case t <- struct{}{}:
			*held = true
		default:
		}
	}
	return *held
}

// LetGo releases the slot that Hold took, if *held says that it took one.
func (t Semaphore) LetGo(held *bool) {
	if *held {
		t.Give()
	}
	*held = false
}
