package simulation

import (
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/scenario"
)

// tooFar is a round trip over which no leader lasts: "Keep the servers on one local network" (docs/plan.md).
const tooFar = 500 * time.Millisecond

// World implements scenario.Simulator. It asks no server.
func (b *scenarioBed) World() scenario.World {
	world := scenario.World{Able: make(map[string]time.Time), Links: make(map[[2]string]bool)}
	for _, value := range b.started.Range {
		if p := value.(*process); p.runs() && p.hasSpace() && b.Net.Connects(clientHost, p.host.id) {
			world.Able[p.host.id] = p.loaded
		}
	}
	for from := range world.Able {
		for to := range world.Able {
			world.Links[[2]string{from, to}] = b.Net.Connects(from, to) && b.Net.RoundTrip(from, to) < tooFar
		}
	}
	b.log.mu.Lock()
	defer b.log.mu.Unlock()
	world.Groups = b.log.groups
	return world
}

// runs is false for a server whose every fsync takes a second or more: an election and a commit need several in turn.
func (p *process) runs() bool {
	if time.Duration(p.host.syncDelay.Load()) >= time.Second {
		return false
	}
	return p.lifetime.Err() == nil && !p.hasEnded() && !time.Now().Before(p.loaded)
}

// hasSpace takes any limit of the memory for one that is reached.
func (p *process) hasSpace() bool {
	d := p.host.system
	d.mu.Lock()
	defer d.mu.Unlock()
	return p.stateBytes == 0 && d.fault == nil && d.capacity-d.foreign-d.used >= roomy
}

// ClientOf implements scenario.Simulator.
func (b *scenarioBed) ClientOf(key string, ids []string) (*client.Client, error) {
	config := client.Config{Credential: key, Network: b.Net.Host(clientHost)}
	for _, id := range ids {
		p, _ := b.started.Load(id)
		config.NameNodes = append(config.NameNodes, "https://"+p.(*process).host.address(NameNodePort))
	}
	return client.New(config)
}
