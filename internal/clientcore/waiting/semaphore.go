package waiting

import "context"

// Semaphore lets only so many go on at once. The nil Semaphore lets all.
type Semaphore chan struct{}

// Take waits for a turn. It fails only when ctx ends.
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

// Give ends a turn.
func (t Semaphore) Give() {
	if t != nil {
		<-t
	}
}

// Hold tries to get a turn unless it is held already, and tells whether it is held now.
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

// LetGo ends the turn that Hold got, if it got one.
func (t Semaphore) LetGo(held *bool) {
	if *held {
		t.Give()
	}
	*held = false
}
