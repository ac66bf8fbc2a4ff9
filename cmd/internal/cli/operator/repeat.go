package operator

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file makes the operator's commands safe to repeat. It supports --if-exists and --if-not-exists, and reads
// the state before and after a command for the field "changed" of --json.

// state reads the part of a cluster that a command changes, for subcommand.Run.Changes.
type state func() (any, error)

// observed calls apply, and sets Unchanged in its result if current reads the same state before and after.
func observed(run *subcommand.Run, current state, apply func() (admin.Change, error)) (admin.Change, error) {
	var change admin.Change
	changed, err := run.Changes(current, func() (err error) {
		change, err = apply()
		return err
	})
	change.Unchanged = !changed
	return change, err
}

// printRemoval is printChange for a removal. With ifExists, nothing to remove is a success.
func printRemoval(run *subcommand.Run, change admin.Change, err error, ifExists bool, format string, args ...any) error {
	changed, err := subcommand.Removed(err, ifExists)
	change.Unchanged = !changed
	return printChange(run, change, err, format, args...)
}

// revokeHeld revokes grants in one request, which the cluster refuses with dfs.NotFound if one of them is not held.
// With ifExists, it then revokes them one by one, and returns that error only if none of them was held.
func revokeHeld(grants []string, ifExists bool, revoke func(grants []string) (admin.Change, error)) (admin.Change, error) {
	change, overallErr := revoke(grants)
	someMayBeHeld := dfs.CodeOf(overallErr) == dfs.NotFound && len(grants) != 1
	if !ifExists || !someMayBeHeld {
		return change, overallErr
	}
	for _, grant := range grants {
		single, err := revoke([]string{grant})
		if dfs.CodeOf(err) == dfs.NotFound {
			continue
		}
		if err != nil {
			return single, err
		}
		change = single
		overallErr = nil
	}
	return change, overallErr
}

func findKey(ctx context.Context, c *admin.Client, name string) (admin.Key, error) {
	keys, err := c.Keys(ctx)
	if err != nil {
		return admin.Key{}, err
	}
	i := slices.IndexFunc(keys, func(k admin.Key) bool { return k.ID == name })
	if i < 0 {
		return admin.Key{}, dfs.Errorf(dfs.NotFound, "there is no key %s; 'dfs admin key ls' lists them", name)
	}
	return keys[i], nil
}

func keyState(ctx context.Context, c *admin.Client, name string) state {
	return func() (any, error) {
		key, err := findKey(ctx, c, name)
		return []any{key.Grants, key.Disabled, describeUnixUser(key.Unix)}, err
	}
}

// existingKey serves 'key new --if-not-exists' after AddKey has failed with addErr because the key exists. If that
// key matches wanted, existingKey returns it as AddKey would have. Otherwise its error names the differences.
func existingKey(ctx context.Context, c *admin.Client, wanted admin.Key, addErr error) (admin.Change, error) {
	key, err := findKey(ctx, c, wanted.ID)
	if dfs.CodeOf(err) == dfs.NotFound { // the key is hidden from the caller, who does not manage it
		return admin.Change{}, addErr
	}
	if err != nil {
		return admin.Change{}, err
	}
	differences, err := keyDifferences(key, wanted)
	if err != nil {
		return admin.Change{}, err
	}
	if len(differences) > 0 {
		return admin.Change{}, dfs.Errorf(dfs.Exists, "the key %s exists, but %s; 'dfs admin key show %[1]s --s3' prints it as it is", key.ID, strings.Join(differences, ", and "))
	}
	text, err := c.RevealKey(ctx, key.ID)
	return admin.Change{ID: key.ID, Key: text, Unchanged: true}, err
}

// keyDifferences returns a phrase for each way in which an existing key differs from wanted. The grants, the root and
// the Unix user are each compared only if wanted specifies them.
func keyDifferences(key, wanted admin.Key) (differences []string, _ error) {
	parsed, err := dfs.ParseGrants(wanted.Grants)
	if err != nil {
		return nil, err
	}
	grants := dfs.FormatGrants(parsed)
	if lacking := without(grants, key.Grants); len(lacking) > 0 {
		differences = append(differences, "it lacks "+strings.Join(lacking, " "))
	}
	// An upgrade adds all-users to keys. That is no difference, so that older scripts keep working.
	tolerated := append(grants, dfs.AllUsers.String())
	if extra := without(key.Grants, tolerated); len(grants) > 0 && len(extra) > 0 {
		differences = append(differences, "it also has "+strings.Join(extra, " "))
	}
	root, err := dfs.ParsePath(cmp.Or(wanted.Root, key.Root))
	if err != nil {
		return nil, err
	}
	if root.String() != key.Root {
		differences = append(differences, "its root is "+key.Root)
	}
	if has := describeUnixUser(key.Unix); wanted.Unix != nil && has != describeUnixUser(wanted.Unix) {
		differences = append(differences, "it has "+has)
	}
	if key.Disabled {
		differences = append(differences, "it is disabled")
	}
	return differences, nil
}

// without returns the elements of all that are not in others.
func without(all, others []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(text string) bool { return slices.Contains(others, text) })
}

func rulesState(ctx context.Context, c *admin.Client, provider string) state {
	return func() (any, error) {
		providers, err := c.Providers(ctx)
		for _, p := range providers {
			if p.Name == provider {
				return p.Rules, nil
			}
		}
		return nil, err
	}
}

// securityState reads the secrets of the cluster, and the keys of its DataNodes.
func securityState(ctx context.Context, c *admin.Client) state {
	return func() (any, error) {
		security, err := c.Security(ctx)
		facts := []any{security.Required, security.Secret}
		for _, n := range security.NameNodes {
			facts = append(facts, n.Believed)
		}
		for _, n := range security.DataNodes {
			facts = append(facts, n.ID, n.Key)
		}
		return facts, err
	}
}

// addressState reads the addresses of the NameNode and the DataNode with an ID.
func addressState(ctx context.Context, c *admin.Client, id string) state {
	return func() (any, error) {
		status, err := c.Status(ctx)
		var addresses []string
		for _, n := range status.NameNodes {
			if n.ID == id {
				addresses = append(addresses, n.URL, n.RaftAddr)
			}
		}
		for _, n := range status.DataNodes {
			if n.ID == id {
				addresses = append(addresses, n.URL)
			}
		}
		return addresses, err
	}
}

// dataNodeState reads one property of a DataNode.
func dataNodeState(ctx context.Context, c *admin.Client, id string, property func(health.DataNode) any) state {
	return func() (any, error) {
		status, err := c.Status(ctx)
		for _, n := range status.DataNodes {
			if n.ID == id {
				return property(n), nil
			}
		}
		return nil, err
	}
}

// diskCondition reads the kind of a data directory, and whether it is in service.
func diskCondition(ctx context.Context, c *admin.Client, server, dir string) state {
	return func() (any, error) {
		disk, err := c.DiskState(ctx, server, dir)
		return []string{disk.Kind, disk.State}, err
	}
}
