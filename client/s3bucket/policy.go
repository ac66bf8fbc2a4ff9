package s3bucket

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// Policy returns the policy of a bucket as it was given, "" for none.
func Policy(ctx context.Context, c *client.Client, dir string) (string, error) {
	access, err := admin.New(c).BucketAccess(ctx, dir, string(iam.SettingPolicy))
	return access.Value, err
}

// SetPolicy replaces the policy of a bucket; "" removes it. Like the gateway's PutBucketPolicy, it refuses
// a policy that allows uploads without a key. The NameNodes check the rest.
func SetPolicy(ctx context.Context, c *client.Client, dir, text string) error {
	// The JSON encoding of the request would replace invalid bytes, so that a Deny could miss the objects that it names.
	if !utf8.ValidString(text) {
		return dfs.Errorf(dfs.Invalid, "the policy is not in UTF-8; save it in that encoding")
	}
	if len(text) > iam.MaxBucketPolicy { // it may fit without its indentation
		var compact bytes.Buffer
		if json.Compact(&compact, []byte(text)) == nil {
			text = compact.String()
		}
	}
	cluster := admin.New(c)
	if policy, err := iam.ParseBucketPolicy(text, path.Base(dir)); err == nil && policy.AsksAnonymousUploads() {
		who, err := cluster.Whoami(ctx, admin.Stale)
		if err != nil {
			return err
		}
		if dfs.Mode(who.Mode).HasSecret() { // a cluster without keys takes such uploads anyway
			return dfs.Errorf(dfs.Invalid, "the policy allows uploads without a key, which DFS-Go does not support; use presigned URLs or POST forms")
		}
	}
	return cluster.SetBucketAccess(ctx, dir, string(iam.SettingPolicy), text)
}

// PublicRead returns the statement that lets everybody download the objects with a prefix, but not list them.
func PublicRead(bucket, prefix string) map[string]any {
	return map[string]any{"Effect": "Allow", "Principal": "*", "Action": iam.GetObject, "Resource": "arn:aws:s3:::" + bucket + "/" + prefix + "*"}
}

// Publish replaces the policy of a bucket by PublicRead for all its objects.
func Publish(ctx context.Context, c *client.Client, dir string) error {
	text, err := json.Marshal(map[string]any{"Version": "2012-10-17", "Statement": []any{PublicRead(path.Base(dir), "")}})
	if err != nil {
		return err
	}
	return SetPolicy(ctx, c, dir, string(text))
}

// statementsOf decodes a policy that the cluster has accepted, or "".
func statementsOf(policy string) (document map[string]any, statements []any, _ error) {
	if policy == "" {
		return map[string]any{"Version": "2012-10-17"}, nil, nil
	}
	decoder := json.NewDecoder(strings.NewReader(policy))
	decoder.UseNumber()
	if err := decoder.Decode(&document); err != nil {
		return nil, nil, fmt.Errorf("the present policy cannot be read: %w", err)
	}
	statements, isList := document["Statement"].([]any)
	if !isList && document["Statement"] != nil {
		statements = []any{document["Statement"]}
	}
	return document, statements, nil
}

// WithoutPublic removes every statement that allows something to everybody, and keeps the others.
func WithoutPublic(policy string) (string, error) {
	document, statements, err := statementsOf(policy)
	if err != nil {
		return "", err
	}
	policyWithOnly := func(kept ...any) string {
		document["Statement"] = kept
		text, _ := json.Marshal(document) // it has come from JSON
		return string(text)
	}
	isPublic := func(statement any) bool { return iam.IsPublicPolicy(policyWithOnly(statement)) }
	statements = slices.DeleteFunc(statements, isPublic)
	if len(statements) == 0 {
		return "", nil
	}
	return policyWithOnly(statements...), nil
}

// WithPublicRead adds the statement PublicRead to a policy if public is set, and otherwise removes it. It keeps the
// other statements. A removal fails if another statement keeps the prefix public, or if the statement is missing
// and ifExists is not set.
func WithPublicRead(policy, bucket, prefix string, public, ifExists bool) (string, error) {
	document, statements, err := statementsOf(policy)
	if err != nil {
		return "", err
	}
	publicRead := PublicRead(bucket, prefix)
	isPublicRead := func(statement any) bool { return reflect.DeepEqual(statement, publicRead) }
	if public && slices.ContainsFunc(statements, isPublicRead) {
		return policy, nil // a repetition does not reorder the statements
	}
	before := len(statements)
	statements = slices.DeleteFunc(statements, isPublicRead)
	if public {
		statements = append(statements, publicRead)
	}
	document["Statement"] = statements
	text, err := json.Marshal(document)
	if public || err != nil {
		return string(text), err
	}
	nothingRemoved := len(statements) == before
	switch {
	case Publishes(string(text), bucket, prefix):
		return "", dfs.Errorf(dfs.Conflict, "%s/%s* stays public through another statement, so nothing is changed; 'dfs bucket policy %[1]s' shows it; remove that one first", bucket, prefix)
	case nothingRemoved && ifExists:
		return policy, nil
	case nothingRemoved:
		return "", dfs.Errorf(dfs.NotFound, "the policy has no statement of --public for %s/%s*, so nothing is changed; 'dfs bucket policy %[1]s' shows it", bucket, prefix)
	case len(statements) == 0: // the last statement is gone, and so is the policy
		return "", nil
	}
	return string(text), nil
}

// Publishes tells whether a policy allows everybody to download all keys with a prefix.
func Publishes(policy, bucket, prefix string) bool {
	parsed, err := iam.ParseBucketPolicy(policy, bucket)
	return err == nil && parsed.Allows(&iam.Request{Action: iam.GetObject, Resource: bucket + "/" + prefix, Below: true})
}
