package buckets

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/s3bucket"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3doc"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// corsFlags are those of 'dfs bucket cors'.
type corsFlags struct {
	allow, remove   string // an origin each; "" if not given
	file            string
	readOnly, clear bool
	ifExists        *bool // --remove of an unknown origin is no error
}

func (r *run) cors() *cobra.Command {
	command := &cobra.Command{
		Use:   "cors NAME",
		Short: "Show or change which web pages may use a bucket",
		Long: `Show or change the CORS rules of a bucket, by which browsers let web pages use it. A page
still needs a presigned URL or a key, unless the bucket is public. A bucket without rules
follows the setting s3-cors-origins.

--allow and --remove change the rule for one origin; the other rules stay. --file replaces
all rules. It takes the JSON of 'aws s3api put-bucket-cors', which --json prints.`,
		Example: `  dfs bucket cors photos --allow https://app.example.com
  dfs bucket cors photos --allow '*' --read-only
  dfs bucket cors photos --file cors.json`,
		Args: cobra.ExactArgs(1),
	}
	var f corsFlags
	command.Flags().StringVar(&f.allow, "allow", "", "let the pages of `ORIGIN` download, upload and delete; one * stands for any text")
	command.Flags().BoolVar(&f.readOnly, "read-only", false, "with --allow: only download")
	command.Flags().StringVar(&f.remove, "remove", "", "remove `ORIGIN` from all rules")
	command.Flags().StringVar(&f.file, "file", "", "replace all rules by those in `FILE`; - for standard input")
	command.Flags().BoolVar(&f.clear, "clear", false, "remove all rules")
	f.ifExists = subcommand.IfExists(command, "the origin of --remove")
	command.RunE = r.onBucket(func(ctx context.Context, c *client.Client, bucket client.Entry, _ []string) error {
		changes := countTrue(f.allow != "", f.remove != "", f.file != "", f.clear)
		switch {
		case changes > 1:
			return arguments.Errorf("give only one of --allow, --remove, --file and --clear")
		case f.readOnly && f.allow == "":
			return arguments.Errorf("--read-only needs --allow")
		case changes == 0:
			return r.printCORS(bucket.Name, s3bucket.CORS(bucket))
		}
		rules, err := r.changeCORS(ctx, s3bucket.CORS(bucket), f)
		if err != nil {
			return err
		}
		current := func() (any, error) {
			entry, err := s3bucket.Stat(ctx, c, bucket.Path)
			return s3bucket.CORS(entry), err
		}
		changed, err := r.Changes(current, func() error { return s3bucket.SetCORS(ctx, c, bucket, rules) })
		if err != nil {
			return err
		}
		if r.JSON {
			return r.PrintJSON(subcommand.WithChanged(corsDocument(rules), changed))
		}
		return r.printCORS(bucket.Name, rules)
	})
	return command
}

// changeCORS returns the rules with the change that the flags ask for. It does not store them.
func (r *run) changeCORS(ctx context.Context, rules []s3meta.CORSRule, f corsFlags) ([]s3meta.CORSRule, error) {
	switch {
	case f.clear:
		return nil, nil
	case f.remove != "":
		known := firstRuleWith(rules, f.remove) >= 0
		if !known && !*f.ifExists {
			return nil, dfs.Errorf(dfs.NotFound, "no rule has the origin %.80q; without flags, this command lists them", f.remove)
		}
		return withoutOrigin(rules, f.remove), nil
	case f.allow != "":
		if !dfs.IsOriginPattern(f.allow) {
			return nil, arguments.Errorf("--allow takes an origin like https://app.example.com, in lower case and without a path; or '*' for all")
		}
		methods := s3doc.CORSMethods
		if f.readOnly {
			methods = []string{"GET", "HEAD"}
		}
		wanted := s3doc.AllowOrigins([]string{f.allow}, methods)
		if i := firstRuleWith(rules, f.allow); i >= 0 && sameCORSRule(rules[i], wanted) {
			return rules, nil // the rule exists; removing and appending it would reorder the rules
		}
		rules = append(withoutOrigin(rules, f.allow), wanted)
		return rules, s3doc.CheckCORS(rules)
	}
	text, err := r.readFile(ctx, f.file) // only --file is left
	if err != nil {
		return nil, err
	}
	rules, err = s3doc.ParseCORSJSON(text)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "the rules cannot be used, and nothing is changed: %w", err)
	}
	return rules, nil
}

// firstRuleWith returns the index of the first rule that lists origin, or -1.
func firstRuleWith(rules []s3meta.CORSRule, origin string) int {
	return slices.IndexFunc(rules, func(rule s3meta.CORSRule) bool { return slices.Contains(rule.Origins, origin) })
}

func sameCORSRule(a, b s3meta.CORSRule) bool {
	return s3meta.EncodeCORS([]s3meta.CORSRule{a}) == s3meta.EncodeCORS([]s3meta.CORSRule{b})
}

// withoutOrigin removes an origin from all rules, and drops the rules that are left without any origin.
func withoutOrigin(rules []s3meta.CORSRule, origin string) (kept []s3meta.CORSRule) {
	for _, rule := range rules {
		rule.Origins = slices.DeleteFunc(rule.Origins, func(other string) bool { return other == origin })
		if len(rule.Origins) > 0 {
			kept = append(kept, rule)
		}
	}
	return kept
}

// corsDocument returns the rules as aws prints them; no rules become [], not null.
func corsDocument(rules []s3meta.CORSRule) s3doc.CORSJSON {
	return s3doc.CORSJSON{Rules: append([]s3meta.CORSRule{}, rules...)}
}

func (r *run) printCORS(bucket string, rules []s3meta.CORSRule) error {
	switch origins := r.settings.CORSOrigins(); {
	case r.JSON:
		return r.PrintJSON(corsDocument(rules))
	case len(rules) == 0 && origins != "":
		return r.Say("the bucket %s has no CORS rules, so the setting s3-cors-origins allows %s", bucket, origins)
	case len(rules) == 0:
		return r.Say("the bucket %s has no CORS rules", bucket)
	}
	t := display.NewTable(r.Stdout)
	t.Row("ORIGINS", "METHODS", "HEADERS")
	for _, rule := range rules {
		t.Row(strings.Join(rule.Origins, ", "), strings.Join(rule.Methods, ", "), strings.Join(rule.Headers, ", "))
	}
	return t.Flush()
}
