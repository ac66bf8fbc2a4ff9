package operator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// countTimeout bounds the count of what a new value deletes or cuts off.
const countTimeout = 3 * time.Second

// settingChange is one run of 'dfs admin config set' or 'unset'.
type settingChange struct {
	run           *subcommand.Run
	client        *client.Client
	key           string
	value         string // "" to unset the key
	override, yes bool   // the flags --override-files and --yes
}

// changedSetting is the result of a settingChange, as JSON.
type changedSetting struct {
	*health.Setting
	Meaning string `json:"meaning"`        // a sentence on what the new value does
	Loss    string `json:"loss,omitempty"` // what the change deletes or cuts off
}

// apply reads the setting, asks for a confirmation if needed, changes the setting, and prints the result.
func (s *settingChange) apply(ctx context.Context) error {
	key, err := clusterconfig.Lookup(s.key)
	if err != nil {
		return err
	}
	adminClient := admin.New(s.client)
	config, err := adminClient.Config(ctx)
	if err != nil {
		return err
	}
	before, err := settingIn(config, s.key)
	if err != nil {
		return err
	}
	asked, err := s.confirm(ctx, key, before)
	if err != nil {
		return err
	}
	if s.value == "" {
		config, err = adminClient.UnsetConfig(ctx, s.key)
	} else {
		config, err = adminClient.SetConfig(ctx, s.key, s.value, s.override)
	}
	if err != nil {
		return err
	}
	after, err := settingIn(config, s.key)
	if err != nil {
		return err
	}
	result := changedSetting{Setting: after}
	if !asked { // else the question has shown both already
		result.Meaning = key.Meaning(after.Value)
		result.Loss = s.loss(ctx, key, before.Value, after.Value)
	}
	// --override-files can change Local, the values of the config files, while the cluster's value stays the same.
	changed := before.Cluster != after.Cluster || !slices.Equal(before.Local, after.Local)
	return s.print(result, changed)
}

// confirm asks a person whether to make a change that deletes or cuts off something, and fails if the answer is no.
// The question shows the meaning and the loss of the new value.
func (s *settingChange) confirm(ctx context.Context, key *clusterconfig.Key, before *health.Setting) (asked bool, err error) {
	alreadyUnset := s.value == "" && before.Cluster == ""
	if s.yes || !s.run.Interactive() || alreadyUnset {
		return false, nil
	}
	value := valueAfterUnset(key, before)
	if s.value != "" {
		if value, err = key.Parse(s.value); err != nil {
			return false, err
		}
	}
	loss := s.loss(ctx, key, before.Value, value)
	if loss == "" {
		return false, nil
	}
	question := fmt.Sprintf("Change %s from %s to %s?", s.key, before.Value, value)
	if !s.run.Confirm(ctx, []string{key.Meaning(value), "warning: " + loss}, question) {
		return true, dfs.Errorf(dfs.Conflict, "%s stays %s; nothing was changed", s.key, before.Value)
	}
	return true, nil
}

// valueAfterUnset returns the value that the config files give a key, or else its default. While the cluster has a
// value, the setting does not say which nodes have none. Their default may prove safer than this result.
func valueAfterUnset(key *clusterconfig.Key, setting *health.Setting) string {
	var files clusterconfig.Table
	for _, local := range setting.Local { // the overridden ones too, since unset ends an override
		files = append(files, dfs.ConfigValue{Node: local.Node, Key: key.Name, Value: local.Value})
	}
	return files.Resolve(key).Value
}

// print shows the value that applies now, followed by notices on what the change does.
func (s *settingChange) print(result changedSetting, changed bool) error {
	setting := result.Setting
	line := setting.Key + " is " + setting.Value
	wanted := setting.Cluster // the value that the user means to apply everywhere
	if s.value == "" {
		wanted = setting.Value
		if setting.Source == health.FromFile {
			line += ", from a config file"
		} else {
			line += ", the default"
		}
	}
	noteDifference(s.run, setting, wanted)
	if err := s.run.Show(subcommand.WithChanged(result, changed), "%s", line); err != nil {
		return err
	}
	if s.run.JSON { // the object includes what the notices would say
		return nil
	}
	if result.Meaning != "" {
		s.run.Notice(result.Meaning)
	}
	if result.Loss != "" {
		s.run.Notice("warning: " + result.Loss)
	}
	if setting.Earlier != "" {
		s.run.Notice(fmt.Sprintf("what is already stored is spared for ten minutes, until %s; to take the change back: dfs admin config set %s %s", display.Time(setting.SparedUntil), setting.Key, setting.Earlier))
	}
	return nil
}

// loss describes what a change from before to after deletes or cuts off, or returns "" for nothing. It adds the
// amount where that can be counted. If the count fails or reaches countTimeout, the amount is given as "at least".
func (s *settingChange) loss(ctx context.Context, key *clusterconfig.Key, before, after string) string {
	loss := key.Loss(before, after)
	if loss == "" {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	var amount string
	var err error
	switch key {
	case clusterconfig.TrashExpiry:
		amount, err = s.countTrash(ctx, time.Duration(key.Number(after)))
	case clusterconfig.S3Root:
		amount, err = s.countBuckets(ctx, before)
	case clusterconfig.ShardsPerServer:
		amount, err = s.countPaired(ctx)
	}
	switch {
	case amount == "":
		return loss
	case err != nil:
		return loss + " (at least " + amount + ")"
	}
	return loss + " (" + amount + ")"
}

// countTrash counts the files in the trash that the new expiry deletes when the grace period of the change ends.
func (s *settingChange) countTrash(ctx context.Context, expiry time.Duration) (amount string, _ error) {
	var files, size int64
	const ofAllUsers = true
	for item, err := range s.client.Trash(ctx, "/", ofAllUsers) {
		if err != nil {
			return amount, err
		}
		ageAfterGrace := time.Since(item.Deleted) + clusterconfig.SparePeriod
		if item.Snapshots == 0 && ageAfterGrace > expiry { // an item that holds snapshots never expires
			files += item.Files
			size += item.Bytes
			amount = plural(files, "file") + ", " + health.Size(size)
		}
	}
	return amount, nil
}

// countBuckets counts the buckets in root, the present s3-root, which S3 no longer serves after the change.
func (s *settingChange) countBuckets(ctx context.Context, root string) (amount string, _ error) {
	var buckets int64
	for entry, err := range s.client.List(ctx, root) {
		if err != nil {
			return amount, err
		}
		if entry.IsDir() && s3meta.IsBucketName(entry.Name) {
			buckets++
			amount = plural(buckets, "bucket")
		}
	}
	return amount, nil
}

// countPaired returns the size of the erasure-coded data that has two shards on a server (shards-per-server 2).
func (s *settingChange) countPaired(ctx context.Context) (amount string, _ error) {
	policy, err := s.client.Policy(ctx, "/")
	if err != nil {
		return "", err
	}
	return health.Size(policy.PairBytes) + " now", nil
}
