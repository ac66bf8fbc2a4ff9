// Package clustertime decides what time a leader stamps into the log, and whether it may delete
// by age. Doubt about the clock pauses that deletion, and nothing else.
//
//	the leader's clock is            the cluster's time                        things expire
//	confirmed by a majority          follows it                                yes
//	not confirmed                    runs on, at least at the earliest clock   no
//	not confirmed after an outage    runs on, at least at the latest clock     no
//	the only one                     follows it                                yes
//	the only one, and has jumped     follows it                                no
//
// An outage is assumed if no voter that responds has been running since the previous leadership. It
// is over when a majority first confirms the clock.
//
// A jump is a step forward by more than MaxJump. It is remembered across restarts, until the
// operator or a majority confirms the clock, or the clock goes back to where it was.
//
// Only Accept takes the cluster's time back. While the time is ahead of a clock that it follows,
// it runs at half speed, so that the clock catches up and changes still get distinct times.
//
// Lock order: Clock.mu, then the state machine's lock.
package clustertime
