package gateway

// Borrowed returns how many bytes all transfers hold beyond their own.
func (g *Gateway) Borrowed() (bytes int64) {
	for _, m := range []*sharedMemory{g.reserve, g.shared} {
		m.mu.Lock()
		bytes += m.used
		m.mu.Unlock()
	}
	return bytes
}
