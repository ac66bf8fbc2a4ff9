package dashboard

import (
	"context"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/client/removal"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// server returns the name of the server that a call is about.
func (c *request) server() (string, error) {
	name, err := dfs.ParseNodeID(c.query.Get("name"))
	return string(name), err
}

// progress is one server-sent event of a removal. The last one has Done or Error.
type progress struct {
	Step  string              `json:"step,omitempty"`
	Done  bool                `json:"done,omitempty"`
	Error *protocol.ErrorBody `json:"error,omitempty"`
}

// removeServer removes a server and streams the progress. The removal stops if the viewer leaves. Like 'dfs admin
// server remove', it can be resumed at any step.
func removeServer(c *request) (any, error) {
	name, err := c.server()
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex // guards step
	step := "starting"
	r := removal.Removal{Client: c.admin, Name: name, Timeout: requestTimeout, Tell: func(text string) {
		mu.Lock()
		defer mu.Unlock()
		step = text
	}}
	if c.query.Has("lose") { // how many chunks may be lost with a dead server
		lose, err := c.number("lose")
		if err != nil {
			return nil, err
		}
		r.Lose = &lose
	}
	ctx, cancel := context.WithCancel(c.ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	result := make(chan error, 1)
	running.Go(func() {
		_, err := r.Run(ctx)
		result <- err
	})

	send := c.beginEvents()
	ticker := time.NewTicker(newsInterval) // a step may take hours, and a proxy ends a silent stream
	defer ticker.Stop()
	for {
		select {
		case err := <-result:
			if err != nil {
				return nil, send(progress{Error: new(protocol.BodyOf(err))})
			}
			return nil, send(progress{Done: true})
		case <-ticker.C:
			mu.Lock()
			event := progress{Step: step}
			mu.Unlock()
			if err := send(event); err != nil {
				return nil, err
			}
		}
	}
}

// keepServer cancels a removal whose drain has not ended.
func keepServer(c *request) (any, error) {
	name, err := c.server()
	if err != nil {
		return nil, err
	}
	return c.admin.Undrain(c.ctx, name)
}

func startMaintenance(c *request) (any, error) {
	name, err := c.server()
	if err != nil {
		return nil, err
	}
	seconds, err := c.number("seconds")
	if err != nil || seconds > int64(dfs.MaxMaintenance/time.Second) {
		return nil, dfs.Errorf(dfs.Invalid, "maintenance lasts from one second to 7 days")
	}
	return c.admin.StartMaintenance(c.ctx, name, time.Duration(seconds)*time.Second)
}

func endMaintenance(c *request) (any, error) {
	name, err := c.server()
	if err != nil {
		return nil, err
	}
	return nil, c.admin.EndMaintenance(c.ctx, name)
}

// addDisk adds the data directory "dir" to a server, or cancels the drain of that directory.
func addDisk(c *request) (any, error) {
	name, err := c.server()
	if err != nil {
		return nil, err
	}
	return c.admin.AddDisk(c.ctx, name, c.query.Get("dir"))
}

// removeDisk begins to remove the data directory "dir" from a server. It does not wait for the drain, which the
// server finishes by itself. For a failed disk, it retries until the NameNodes know which chunks the disk held.
func removeDisk(c *request) (any, error) {
	name, err := c.server()
	if err != nil {
		return nil, err
	}
	for {
		disk, err := c.admin.RemoveDisk(c.ctx, name, c.query.Get("dir"), c.query.Get("force") == "true")
		if err != nil || disk.State != admin.DiskFailed {
			return disk, err
		}
		if dfs.Sleep(c.ctx, time.Second) != nil {
			return nil, dfs.Errorf(dfs.Conflict, "%s is not removed: the NameNodes do not know yet which chunks were lost with it; try again", disk.Dir)
		}
	}
}
