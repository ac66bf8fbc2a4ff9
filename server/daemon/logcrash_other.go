//go:build !linux

package daemon

// crashOutput does nothing here: a crash waits for whoever reads its message.
type crashOutput struct{}

func newCrashOutput(any, any) *crashOutput { return nil }

func (c *crashOutput) writing() (ended func()) { return func() {} }
