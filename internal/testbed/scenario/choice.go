package scenario

import (
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// A history draws its procedures and faults by its seed, or is dealt them from a Deck.

func allEvents() []row { return slices.Concat(procedures, outages, returns, damages, groupFaults) }

// Selection returns the Only of a driver for a pattern, or nil for an empty one. It ends the test
// if the pattern matches no procedure or fault.
func Selection(t *testing.T, pattern string) *regexp.Regexp {
	t.Helper()
	if pattern == "" {
		return nil
	}
	only, err := regexp.Compile(pattern)
	if err != nil {
		t.Fatalf("-only: %v", err)
	}
	var names []string
	for _, event := range allEvents() {
		names = append(names, event.name)
	}
	if !slices.ContainsFunc(names, only.MatchString) {
		t.Fatalf("-only %q matches none of these:\n%s", pattern, strings.Join(names, "\n"))
	}
	return only
}

// chooseSite returns the servers of a seed, and how many of them are to vote.
func chooseSite(random *rand.Rand, seed uint64, driver *Driver) (site Site, voters int) {
	count := pick(random, driver.Sizes)
	racks := pick(random, []string{"", "", "abc", "aaabc"})
	voters = 3
	if count >= 5 && random.IntN(3) == 0 {
		voters = 5
	}
	for i := range count {
		machine := randomMachine(random, racks, i, driver)
		if i >= 3 && voters > 3 {
			machine.Flags = []string{"--voters", strconv.Itoa(voters)}
		}
		site.Machines = append(site.Machines, machine)
	}
	if seed%3 == 0 { // the first server alone is told; the others learn it
		site.Machines[0].Flags = []string{"--encrypt-traffic"}
	}
	return site, voters
}

// chooseSiteAndFeatures draws until the cluster allows all that was dealt.
func (r *run) chooseSiteAndFeatures(seed uint64, driver *Driver) (site Site, voters int) {
	for {
		site, voters = chooseSite(r.random, seed, driver)
		ruledOut := r.chooseFeatures(len(site.Machines), voters) | driver.rulesOut()
		allowed := func(e row) bool { return e.traits&ruledOut == 0 }
		events := filter(allEvents(), allowed)
		switch {
		case driver.Hand != nil:
			r.events = driver.Hand.rows
		case driver.Only != nil:
			r.events = shuffled(r.random, filter(events, func(e row) bool { return driver.Only.MatchString(e.name) }))
		default:
			r.events = r.someRows(events)
		}
		if len(filter(r.events, allowed)) == len(r.events) {
			return site, voters
		}
	}
}

// chooseFeatures turns on what users and the operator do in passing. It returns the traits that this rules out.
func (r *run) chooseFeatures(servers, voters int) (ruledOut trait) {
	r.operations = r.someRows(operations)
	r.settings = r.someRows(settings)
	r.areas = subset(r.random, areas, 3)
	r.protocols = subset(r.random, protocols, 3)
	r.redundancies = subset(r.random, redundancies, 2)
	if voters != 3 {
		ruledOut |= resizes
	}
	if servers == 1 {
		r.redundancies = nil
		ruledOut |= several | resizes
	}
	if servers == 1 || r.random.IntN(4) == 0 {
		r.redundancies = append(r.redundancies, redundancy{"1", 0})
		ruledOut |= lossy
	}
	return ruledOut
}

// rulesOut returns the traits that no cluster of a driver allows.
func (d *Driver) rulesOut() (ruledOut trait) {
	if !d.Simulated {
		ruledOut |= simulated
	}
	if d.Encrypted {
		return ruledOut | plain
	}
	return ruledOut | encrypted
}

// Deck is all procedures and faults that need no encrypted directories, dealt to simulated histories.
type Deck struct {
	Hands []*Hand

	mu   sync.Mutex
	left map[string]bool // the names of those that have not run yet; guarded by mu
}

// Hand is the procedures and faults of one history, in their order.
type Hand struct {
	deck *Deck
	rows []row
}

// Rounds returns how many a history needs for the hand.
func (h *Hand) Rounds() int { return len(h.rows) }

// Deal shuffles by a seed, and gives each procedure and fault to one hand of at most so many rounds.
func Deal(seed uint64, rounds int) *Deck {
	deck := &Deck{left: make(map[string]bool)}
	events := filter(allEvents(), func(e row) bool { return e.traits&encrypted == 0 })
	for _, event := range events {
		deck.left[event.name] = true
	}
	for rows := range slices.Chunk(shuffled(rand.New(rand.NewPCG(seed, 0)), events), rounds) {
		deck.Hands = append(deck.Hands, &Hand{deck: deck, rows: rows})
	}
	return deck
}

// Missed returns the names of those that have not run to the end of their round.
func (d *Deck) Missed() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Sorted(maps.Keys(d.left))
}

// ran notes that a procedure or fault has run, and that its invariants were checked.
func (d *Driver) ran(name string) {
	if d.Hand == nil {
		return
	}
	deck := d.Hand.deck
	deck.mu.Lock()
	defer deck.mu.Unlock()
	delete(deck.left, name)
}
