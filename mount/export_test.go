package mount

import "time"

// SetRound changes how often the session is renewed, and open files are looked after.
func (c *Config) SetRound(round time.Duration) { c.round = round }
