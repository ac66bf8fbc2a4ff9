//go:build !linux

package serverdir

func (*Dir) isLostAtRestart(string) bool { return false }

// FreeForMeta returns 0, for unknown.
func (d *Dir) FreeForMeta() int64 { return 0 }
