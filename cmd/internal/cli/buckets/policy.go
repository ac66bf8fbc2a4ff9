package buckets

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/s3bucket"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// policyFlags are those of 'dfs bucket policy'.
type policyFlags struct {
	file, prefix           string
	public, private, clear bool
	ifExists               *bool // --private and --clear succeed if there is nothing to remove
}

func (r *run) policy() *cobra.Command {
	command := &cobra.Command{
		Use:   "policy NAME",
		Short: "Show or change the policy of a bucket, or publish a prefix",
		Long: `Show or change the policy of a bucket. Without flags it prints the policy as JSON.

--public adds a statement that lets everybody download objects, but not list them; --private
removes that statement. The other statements stay. --file replaces the whole policy. It also
takes what 'aws s3api get-bucket-policy' prints.`,
		Example: `  dfs bucket policy site --public --prefix assets/
  dfs bucket policy site --private --prefix assets/
  dfs bucket policy site --file policy.json`,
		Args: cobra.ExactArgs(1),
	}
	var f policyFlags
	command.Flags().BoolVar(&f.public, "public", false, "let everybody download objects, without a key")
	command.Flags().BoolVar(&f.private, "private", false, "undo --public")
	command.Flags().StringVar(&f.prefix, "prefix", "", "for the keys that begin with `PREFIX` (default: all)")
	command.Flags().StringVar(&f.file, "file", "", "replace the policy by that in `FILE`; - for standard input")
	command.Flags().BoolVar(&f.clear, "clear", false, "remove the policy")
	f.ifExists = subcommand.IfExists(command, "what --private or --clear removes")
	command.RunE = r.onBucket(func(ctx context.Context, c *client.Client, bucket client.Entry, _ []string) error {
		changes := countTrue(f.public, f.private, f.file != "", f.clear)
		takesPrefix := f.public || f.private
		switch {
		case changes > 1:
			return arguments.Errorf("give only one of --public, --private, --file and --clear")
		case f.prefix != "" && !takesPrefix:
			return arguments.Errorf("--prefix needs --public or --private")
		case strings.ContainsAny(f.prefix, "*?$"):
			return arguments.Errorf("--prefix takes the beginning of keys, like assets/; for a pattern, or a key with * ? or $, write a policy and use --file")
		case changes == 0:
			return r.printPolicy(ctx, c, bucket)
		}
		return r.changePolicy(ctx, c, bucket, f)
	})
	return command
}

// printPolicy prints the policy, and nothing else, on standard output, so that it can be saved and edited.
func (r *run) printPolicy(ctx context.Context, c *client.Client, bucket client.Entry) error {
	policy, err := s3bucket.Policy(ctx, c, bucket.Path)
	if err != nil {
		return err
	}
	if policy == "" {
		r.Notice("the bucket " + bucket.Name + " has no policy")
		if !r.JSON {
			return nil
		}
	}
	return r.PrintJSON(json.RawMessage(cmp.Or(policy, "null")))
}

// newPolicy returns the policy that the flags ask for. "" means that the bucket is to have no policy.
func (r *run) newPolicy(ctx context.Context, c *client.Client, bucket client.Entry, f policyFlags) (string, error) {
	switch {
	case f.file != "":
		text, err := r.readFile(ctx, f.file)
		return unwrapPolicy(text), err
	case f.public, f.private:
		r.warnOfOddPrefix(f.prefix)
		current, err := s3bucket.Policy(ctx, c, bucket.Path)
		if err != nil {
			return "", err
		}
		return s3bucket.WithPublicRead(current, bucket.Name, f.prefix, f.public, *f.ifExists)
	}
	return "", nil // --clear
}

// changePolicy stores the policy that the flags ask for, and prints the outcome.
func (r *run) changePolicy(ctx context.Context, c *client.Client, bucket client.Entry, f policyFlags) error {
	policy, err := r.newPolicy(ctx, c, bucket, f)
	if err != nil {
		return err
	}
	changed, err := r.Changes(
		func() (any, error) { return s3bucket.Policy(ctx, c, bucket.Path) },
		func() error { return s3bucket.SetPolicy(ctx, c, bucket.Path, policy) })
	if err != nil {
		return err
	}
	// The policy is set. Warn if ACLs or grants still let everybody in.
	public, objectsCanBePublic, err := r.isPublic(ctx, c, bucket)
	if err != nil {
		return err
	}
	if public && !iam.IsPublicPolicy(policy) {
		r.Notice("the bucket " + bucket.Name + " is still public: look at its ACL, and at 'dfs admin key show anonymous'")
	} else if objectsCanBePublic && !public {
		r.Notice("objects in " + bucket.Name + " can be public by their ACLs; a public access block with IgnorePublicAcls ends that")
	}
	// Scripts expect null for no policy. With --if-exists they get an object instead, which can carry "changed".
	printsNull := policy == "" && !*f.ifExists
	switch {
	case r.JSON && printsNull:
		return r.PrintJSON(nil)
	case r.JSON:
		return r.PrintJSON(subcommand.WithChanged(json.RawMessage(cmp.Or(policy, "{}")), changed))
	case policy == "":
		return r.Say("the bucket %s has no policy now", bucket.Name)
	case f.public:
		return r.Say("the policy lets everybody download %s/%s*", bucket.Name, f.prefix)
	case f.private && iam.IsPublicPolicy(policy):
		return r.Say("the statement for %s/%s* is removed, but others are still public; 'dfs bucket policy %[1]s' shows them", bucket.Name, f.prefix)
	case iam.IsPublicPolicy(policy):
		return r.Say("the policy of %s is set; it has a public statement", bucket.Name)
	}
	return r.Say("the policy of %s is set; it is not public", bucket.Name)
}

// unwrapPolicy extracts the policy from the output of 'aws s3api get-bucket-policy', which has it as a JSON string:
// either {"Policy": "..."} or, with --query Policy, just "...". Any other text stays as it is.
func unwrapPolicy(text string) string {
	if !utf8.ValidString(text) { // json.Unmarshal would silently replace the invalid bytes
		return text
	}
	var fields map[string]json.RawMessage
	quoted := []byte(text)
	if json.Unmarshal(quoted, &fields) == nil && fields["Statement"] == nil { // an object, but not itself a policy
		quoted = fields["Policy"]
	}
	var inner string
	if json.Unmarshal(quoted, &inner) != nil || inner == "" { // "" would remove the policy
		return text
	}
	return inner
}
