package client

import "time"

// Outcome is the form of errors that programs get.
func Outcome(err error) error { return outcome(err) }

// SetPenalty changes how long a DataNode that failed is left out.
func (c *Client) SetPenalty(penalty time.Duration) {
	c.uploads.Penalty, c.downloads.Penalty = penalty, penalty
}

// SetFanOut changes how long a chunk is at most that is sent to all its targets at
// once.
func (c *Client) SetFanOut(limit int) { c.uploads.FanOut = limit }

// SetRescueAfter changes how long a commit is refused before it is looked why.
func (c *Client) SetRescueAfter(after time.Duration) { c.uploads.RescueAfter = after }

// SetReportPatience changes how long a report of a bad replica may take, and how
// long it is waited for when the download is over.
func (c *Client) SetReportPatience(timeout, grace time.Duration) {
	c.downloads.ReportTimeout, c.downloads.ReportGrace = timeout, grace
}

// SetSlowAfter changes how long a replica may always take, however fast the others are.
func (c *Client) SetSlowAfter(limit time.Duration) { c.data.Slow.SetLeastLimit(limit) }
