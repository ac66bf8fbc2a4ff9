// Package browser tries the dashboard as a person would, in Chromium, against real processes.
// `make suite NAME=browser` runs its tests.
//
// Open returns a Tab. Its test fails when the page reports an error, or asks anybody but the
// NameNodes for anything. To ask what the page says of a fault:
//
//	tab := browser.Open(t, bed)
//	tab.LogIn(bed.Leader(), bed.Key("watcher", "metrics"))
//	bed.Kill("dn1")
//	finding := tab.WaitForCause(cause) // with Reason, Advice and Commands
package browser
