package health

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// SettingDiffers is the cause of a finding about a setting of the cluster that has several values.
// Its subject is the key.
const SettingDiffers Cause = "setting_differs" // notice: a setting of the cluster has several values; the subject is its key

// SettingSpared is the cause of a finding about a SparedSetting. Its subject is the key.
const SettingSpared Cause = "setting_spared" // notice: a setting was changed to a value that keeps less, and for ten minutes that can be taken back without a loss

// SettingsUnheard is the cause of a finding about Status.Unheard.
const SettingsUnheard Cause = "settings_unheard" // notice: the trash does not expire, because a NameNode has never reported its settings

// SparedSetting is a recent change of a setting to a value that keeps less data, such as a shorter trash-expiry.
// What was stored before the change is spared: the earlier value still applies to it, up to the time Until.
type SparedSetting struct {
	Key     string    `json:"key"`
	Value   string    `json:"value"`
	Earlier string    `json:"earlier"`
	Until   time.Time `json:"until"`
	Loss    string    `json:"loss,omitempty"` // what happens then, in the words of `dfs admin config set`
}

// The sources of the value of a Setting.
const (
	FromDefault = "default"
	FromCluster = "cluster" // `dfs admin config set`
	FromFile    = "file"    // the config file, a variable or a flag of a node
)

// Setting is a setting of the cluster. Values are written as `dfs admin config set` takes them.
type Setting struct {
	Key     string `json:"key"`
	Value   string `json:"value"` // that applies
	Source  string `json:"source"`
	Default string `json:"default"`
	Cluster string `json:"cluster,omitempty"` // the value that was set for the cluster
	Help    string `json:"help"`

	Local     []LocalSetting `json:"local,omitempty"`      // the nodes that have a value of their own
	OnDefault []string       `json:"on_default,omitempty"` // the other nodes, while some have one and the cluster has none

	// Differs says that the nodes disagree. Value is then the one that deletes least, unless PerServer is set.
	Differs bool `json:"differs,omitempty"`
	// PerServer says that a local value applies on its own node, and nowhere else.
	PerServer bool `json:"per_server,omitempty"`

	// Earlier is the value before a recent change to one that keeps less. Until SparedUntil, it still
	// applies to what was stored before that change.
	Earlier     string    `json:"earlier,omitempty"`
	SparedUntil time.Time `json:"spared_until,omitzero"`
}

// LocalSetting is the value that one node has for a Setting.
type LocalSetting struct {
	Node       string `json:"node"`
	Value      string `json:"value"`
	Overridden bool   `json:"overridden,omitempty"` // by --override-files: ignored until the node's value changes
}

// LocalSettings is what the config file, the variables and the flags of a node say about settings
// of the cluster.
type LocalSettings struct {
	Values []SettingValue `json:"values,omitempty" dfs:"max=64"`
}

// SettingValue is a key with a value.
type SettingValue struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// Difference says in words which value is where: "30d on host1 and host2; the default 1d on host3".
func (s *Setting) Difference() string {
	var parts []string
	if s.Cluster != "" {
		parts = append(parts, s.Cluster+" in the cluster")
	}
	var values []string                // in the order of their first appearance
	nodes := make(map[string][]string) // by value
	for _, local := range s.Local {
		if local.Overridden {
			continue
		}
		if nodes[local.Value] == nil {
			values = append(values, local.Value)
		}
		nodes[local.Value] = append(nodes[local.Value], local.Node)
	}
	for _, value := range values {
		parts = append(parts, value+" on "+listed(nodes[value]))
	}
	if len(s.OnDefault) > 0 {
		parts = append(parts, "the default "+s.Default+" on "+listed(s.OnDefault))
	}
	return strings.Join(parts, "; ")
}

// CommandFor returns the command that makes a value apply on all nodes.
func (s *Setting) CommandFor(value string) string {
	command := "dfs admin config set " + s.Key + " " + shellWord(value)
	disagrees := func(local LocalSetting) bool { return !local.Overridden && local.Value != value }
	if slices.ContainsFunc(s.Local, disagrees) {
		command += " --override-files"
	}
	return command
}

// settings gives notice of each setting whose values differ.
func (e *evaluator) settings() {
	for i := range e.Settings {
		s := &e.Settings[i]
		effect := "Until they agree " + s.Value + " applies, which deletes least."
		switch {
		case s.PerServer:
			effect = "Until they agree each uses its own."
		case s.Key == "voters":
			effect = "Until they agree the largest applies."
		}
		advice := fmt.Sprintf("Run `%s`, or that with another value, to give the whole cluster one.", s.CommandFor(s.Value))
		e.add(SettingDiffers, Healthy, s.Key, fmt.Sprintf("The setting %s differs: %s. %s", s.Key, s.Difference(), effect), advice)
	}
}

// sparedSettings gives notice of each change that can still be taken back.
func (e *evaluator) sparedSettings() {
	for _, s := range e.Spared {
		left := Span(max(0, s.Until.Sub(e.Time).Seconds()))
		reason := fmt.Sprintf("The setting %s was changed from %s to %s. What is already stored is spared for %s more.", s.Key, s.Earlier, s.Value, left)
		if s.Loss != "" {
			reason += " Then " + s.Loss + "."
		}
		e.add(SettingSpared, Healthy, s.Key, reason, fmt.Sprintf("To take the change back, run `dfs admin config set %s %s`.", s.Key, shellWord(s.Earlier)))
	}
}

// unheard gives notice of the NameNodes that have never reported their settings. Such a NameNode may have a longer
// trash-expiry than the others know of.
func (e *evaluator) unheard() {
	for i := range e.NameNodes {
		n := &e.NameNodes[i]
		if n.Loading || !slices.Contains(e.Unheard, n.ID) {
			continue
		}
		e.add(SettingsUnheard, Healthy, n.ID, fmt.Sprintf("NameNode %s has not reported its settings. Until it does, the trash does not expire, and no vote moves to a spare.", n.ID),
			e.ofNameNode(n).startAdvice(), "If it is permanently lost and had a longer trash-expiry, give the cluster that value before you remove it.")
	}
}
