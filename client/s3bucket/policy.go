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

// SetPolicy replaces the policy of a bucket; "" removes it. Like S3's PutBucketPolicy, it refuses
// one that promises uploads without a key. The NameNodes check the rest.
func SetPolicy(ctx context.Context, c *client.Client, dir, text string) error {
	if !utf8.ValidString(text) { // the request would replace those bytes, and a deny would miss its keys
		return dfs.Errorf(dfs.Invalid, "the policy is not in UTF-8; save it in that encoding")
	}
	if compact := new(bytes.Buffer); len(text) > iam.MaxBucketPolicy && json.Compact(compact, []byte(text)) == nil {
		text = compact.String() // it may fit without its indentation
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
	with := func(statements ...any) string { // the policy with only these statements
		document["Statement"] = statements
		text, _ := json.Marshal(document) // it has come from JSON
		return string(text)
	}
	statements = slices.DeleteFunc(statements, func(statement any) bool { return iam.IsPublicPolicy(with(statement)) })
	if len(statements) == 0 {
		return "", nil
	}
	return with(statements...), nil
}

// WithPublicRead adds the statement PublicRead to a policy if public is set, and otherwise removes it. It keeps the
// other statements. A removal fails if another statement keeps the prefix public, or if the statement is missing
// and ifExists is not set.
func WithPublicRead(policy, bucket, prefix string, public, ifExists bool) (string, error) {
	document, statements, err := statementsOf(policy)
	if err != nil {
		return "", err
	}
	own := PublicRead(bucket, prefix)
	isOwn := func(statement any) bool { return reflect.DeepEqual(statement, own) }
	if public && slices.ContainsFunc(statements, isOwn) {
		return policy, nil // a repetition does not reorder the statements
	}
	before := len(statements)
	statements = slices.DeleteFunc(statements, isOwn)
	if public {
		statements = append(statements, own)
	}
	document["Statement"] = statements
	text, err := json.Marshal(document)
	switch {
	case public || err != nil: // only a removal needs the checks below
	case Publishes(string(text), bucket, prefix):
		return "", dfs.Errorf(dfs.Conflict, "%s/%s* stays public through another statement, so nothing is changed; 'dfs bucket policy %[1]s' shows it; remove that one first", bucket, prefix)
	case len(statements) == before && ifExists: // there was nothing to remove
		return policy, nil
	case len(statements) == before:
		return "", dfs.Errorf(dfs.NotFound, "the policy has no statement of --public for %s/%s*, so nothing is changed; 'dfs bucket policy %[1]s' shows it", bucket, prefix)
	case len(statements) == 0: // the last statement is gone, and so is the policy
		return "", nil
	}
	return string(text), err
}

// Publishes tells whether a policy allows everybody to download all keys with a prefix.
func Publishes(policy, bucket, prefix string) bool {
	parsed, err := iam.ParseBucketPolicy(policy, bucket)
	return err == nil && parsed.Allows(&iam.Request{Action: iam.GetObject, Resource: bucket + "/" + prefix, Below: true})
}
