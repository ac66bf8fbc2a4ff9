package protocol

import "time"

// MaxHistory is how many of the names in a directory a HistoryReply has.
const MaxHistory = 500

// Departure is the last deletion or move of a path.
type Departure struct {
	Time time.Time `json:"time"`
	Key  string    `json:"key"`  // "" for the cluster itself, and for whoever has its secret
	Type string    `json:"type"` // delete or rename
	Path string    `json:"path"`
	To   string    `json:"to,omitempty"` // of a rename, if the caller may read there
}

// HistoryReply answers GET /history, the oldest first.
type HistoryReply struct {
	Records []Departure `json:"records"`
	More    bool        `json:"more,omitempty"` // older ones of the names in the directory are left out
	Since   time.Time   `json:"since"`          // those before may be forgotten
}
