package health

import "time"

// Event is something that happened to the cluster, or that somebody did to it.
type Event struct {
	Time     time.Time `json:"time"`
	Observer string    `json:"observer"` // the NameNode that noted it
	Kind     string    `json:"kind"`     // Began, Ended, Elected, Joined, Ordered or Automatic
	Cause    Cause     `json:"cause,omitempty"`
	State    State     `json:"state,omitempty"` // of a finding that began
	Subject  string    `json:"subject,omitempty"`
	Message  string    `json:"message"`
	// Unplanned marks an election in which no leader has handed over.
	Unplanned bool `json:"unplanned,omitempty"`
}

// Kinds of events.
const (
	Began   = "began"   // a finding appeared
	Ended   = "ended"   // a finding is gone
	Elected = "elected" // a NameNode became the leader
	Joined  = "joined"  // a DataNode became part of the cluster, or was started again
	Ordered = "ordered" // an operator changed something; Message says who and what

	Automatic = "automatic" // the cluster changed something by itself
)

// Traffic is what the cluster did in the TrafficInterval before Time.
type Traffic struct {
	Time         time.Time `json:"time"`
	ReadBytes    float64   `json:"read_bytes_per_second"`    // sent by DataNodes
	WrittenBytes float64   `json:"written_bytes_per_second"` // received by them: every replica counts
	Calls        float64   `json:"calls_per_second"`         // of clients to the leader
	P50          float64   `json:"p50_seconds"`              // of those calls; 0 without any
	P99          float64   `json:"p99_seconds"`

	// The S3 gateways of servers. A request lasts until the end of its response.
	S3Requests     float64 `json:"s3_requests_per_second,omitempty"`
	S3ClientErrors float64 `json:"s3_client_errors_per_second,omitempty"` // status 4xx
	S3ServerErrors float64 `json:"s3_server_errors_per_second,omitempty"` // status 5xx
	S3P50          float64 `json:"s3_p50_seconds,omitempty"`
	S3P99          float64 `json:"s3_p99_seconds,omitempty"`
}

// ServerTraffic is the part of one server in the Traffic of the same Time, without the calls to the
// leader. An idle server has none.
type ServerTraffic struct {
	Server string `json:"server"`
	Traffic
}

// TrafficInterval is the time between two samples of Traffic. An hour of them is kept.
const TrafficInterval = 10 * time.Second

// Usage is how many bytes the DataNodes held at a time. A week of them is kept, one an hour.
type Usage struct {
	Time    time.Time `json:"time"`
	RawUsed int64     `json:"raw_used"`
}

// History answers GET /events/cluster. Each list has the oldest first.
type History struct {
	Events  []Event   `json:"events"`
	Traffic []Traffic `json:"traffic"`
	Usage   []Usage   `json:"usage"`

	Servers []ServerTraffic `json:"servers,omitempty"`
}
