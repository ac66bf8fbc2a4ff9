package clusterconfig

import (
	"cmp"
	"slices"

	"github.com/dfs-go/dfs-go/health"
)

func (k *Key) safer(a, b string) bool { return k.safety(k.Number(a)) > k.safety(k.Number(b)) }

// Resolve returns the value of a key that applies, together with its source and all competing values.
func (t Table) Resolve(key *Key) health.Setting {
	s := health.Setting{Key: key.Name, Default: key.Default, Help: key.Help, PerServer: key.safety == nil}
	for _, row := range t {
		if row.Key != key.Name {
			continue
		}
		value, err := key.canonical(row.Value)
		if err != nil { // a later version has written it
			continue
		}
		local := health.LocalSetting{Node: row.Node, Value: value, Overridden: row.Overridden}
		if row.Node == "" {
			s.Cluster = value
		} else if !slices.Contains(s.Local, local) { // a server reports in both roles
			s.Local = append(s.Local, local)
		}
	}
	if s.Cluster == "" && len(s.Local) > 0 { // the default of the other nodes competes with the local values
		s.OnDefault = t.nodesWithoutValue(key.Role, s.Local)
	}
	s.Earlier, s.SparedUntil = t.sparing(key)
	candidates := candidatesOf(&s)
	s.Value = key.choose(candidates, s.Cluster)
	s.Differs = slices.ContainsFunc(candidates, func(value string) bool { return value != s.Value })
	switch {
	case s.Value == s.Cluster:
		s.Source = health.FromCluster
	case slices.ContainsFunc(s.Local, func(local health.LocalSetting) bool { return local.Value == s.Value }):
		s.Source = health.FromFile
	default:
		s.Source = health.FromDefault
	}
	return s
}

// nodesWithoutValue returns the nodes of a role that have reported their settings, but have none of the values.
func (t Table) nodesWithoutValue(role string, values []health.LocalSetting) (nodes []string) {
	for _, row := range t {
		isReport := row.Key == "" && row.Role == role
		hasValue := slices.ContainsFunc(values, func(local health.LocalSetting) bool { return local.Node == row.Node })
		if isReport && !hasValue {
			nodes = append(nodes, row.Node)
		}
	}
	return nodes
}

// candidatesOf returns the values that count, one for each source.
func candidatesOf(s *health.Setting) (values []string) {
	if s.Cluster != "" {
		values = append(values, s.Cluster)
	}
	for _, local := range s.Local {
		if !local.Overridden {
			values = append(values, local.Value)
		}
	}
	for range s.OnDefault {
		values = append(values, s.Default)
	}
	if values == nil {
		return []string{s.Default}
	}
	return values
}

// choose returns the safest candidate. For a setting that is per server, it returns the cluster's
// value, or else the most common one.
func (k *Key) choose(candidates []string, cluster string) string {
	perServer := k.safety == nil
	if perServer && cluster != "" {
		return cluster
	}
	seen := make(map[string]int)
	best := candidates[0]
	for _, value := range candidates {
		seen[value]++
		var better bool
		if perServer {
			better = seen[value] > seen[best]
		} else {
			better = k.safer(value, best)
		}
		if better {
			best = value
		}
	}
	return best
}

// ResolveAll is Resolve for all Keys.
func (t Table) ResolveAll() []health.Setting {
	all := make([]health.Setting, len(Keys))
	for i, key := range Keys {
		all[i] = t.Resolve(key)
	}
	return all
}

// ValueOn returns the value that a node works by. The argument all is a result of ResolveAll, and may lack the key.
// The argument local has the node's own settings, which the table may not reflect yet.
func (k *Key) ValueOn(node string, local *health.LocalSettings, all []health.Setting) string {
	s := k.settingIn(all)
	own := localValue(local, k)
	if slices.Contains(s.Local, health.LocalSetting{Node: node, Value: own, Overridden: true}) {
		own = "" // an admin has overridden this very value
	}
	if k.safety == nil {
		return cmp.Or(own, s.Cluster, k.Default)
	}
	if own != "" && k.safer(own, s.Value) {
		return own
	}
	return s.Value
}

func (k *Key) settingIn(all []health.Setting) health.Setting {
	if i := slices.IndexFunc(all, func(s health.Setting) bool { return s.Key == k.Name }); i >= 0 {
		return all[i]
	}
	return health.Setting{Value: k.Default}
}
