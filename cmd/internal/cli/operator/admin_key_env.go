package operator

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/client/s3bucket"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file implements 'dfs admin key show --env', which prints a shell script with all that a user needs for dfs and
// for S3 tools.

// userAccess is all that the holder of a key needs on another machine.
type userAccess struct {
	NameNodes []string `json:"namenodes"`
	Name      string   `json:"access_key_id"`     // the name of the key
	Key       string   `json:"-"`                 // the text of the key
	Secret    string   `json:"secret_access_key"` // the same text, or with --short the short secret
	Endpoint  string   `json:"endpoint,omitempty"`
	Region    string   `json:"region"`
	CA        string   `json:"ca,omitempty"` // PEM; "" unless S3 has a certificate of the cluster
}

// printEnv prints the script, or its values as JSON, for the key name. endpoint and short are the flags.
func printEnv(ctx context.Context, run *subcommand.Run, c *admin.Client, name, endpoint string, short bool) error {
	if endpoint != "" && !isHTTPURL(endpoint) {
		return arguments.Errorf("--endpoint is %.200q and must be a URL, like https://s3.example.com", endpoint)
	}
	access, err := findAccess(ctx, c, name)
	if err != nil {
		return err
	}
	if access.Secret, err = s3Secret(access.Key, short); err != nil {
		return err
	}
	access.Endpoint = cmp.Or(endpoint, access.Endpoint)
	if access.Endpoint == "" {
		run.Notice("no server reports a working S3 gateway, so these variables are for dfs only; name one with --endpoint")
	}
	if err := run.MakeOutputPrivate(); err != nil {
		return err
	}
	if run.JSON {
		return run.PrintJSON(access)
	}
	_, err = fmt.Fprint(run.Stdout, access.script())
	return err
}

func isHTTPURL(text string) bool {
	parsed, err := url.Parse(text)
	if err != nil || parsed.Host == "" {
		return false
	}
	return parsed.Scheme == "http" || parsed.Scheme == "https"
}

// findAccess asks the cluster for all fields of a userAccess except Secret.
func findAccess(ctx context.Context, c *admin.Client, name string) (userAccess, error) {
	key, err := c.RevealKey(ctx, name)
	if err != nil {
		return userAccess{}, err
	}
	status, err := s3bucket.StatusWithGateways(ctx, c)
	if err != nil {
		return userAccess{}, err
	}
	access := userAccess{Name: name, Key: key, Region: "us-east-1"}
	for _, n := range status.NameNodes {
		access.NameNodes = append(access.NameNodes, n.URL)
	}
	server, gateway := s3bucket.WorkingGateway(&status)
	access.Endpoint = gateway.URL
	access.Region = cmp.Or(gateway.Region, access.Region)
	// The cluster's CA is not needed if there is no gateway, or if the server has a certificate from the operator.
	if server == nil || slices.ContainsFunc(server.Certificates, func(c health.Certificate) bool { return !c.Managed }) {
		return access, nil
	}
	security, err := c.Security(ctx)
	access.CA = security.CA
	return access, err
}

// script returns the variables as a file for a POSIX shell to source. S3 tools read a CA only from a file, so the
// script writes one.
func (a userAccess) script() string {
	var text strings.Builder
	export := func(name, value string) { fmt.Fprintf(&text, "export %s=%s\n", name, dfs.ShellQuote(value)) }
	text.WriteString("# Source this file, and keep it private: it has a key.\n")
	export(arguments.NameNodesVariable, strings.Join(a.NameNodes, ","))
	export("DFS_KEY", a.Key)
	if a.Endpoint == "" {
		return text.String()
	}
	text.WriteString("# Older versions of aws need: aws --endpoint-url \"$AWS_ENDPOINT_URL\" s3 ls\n")
	export("AWS_ENDPOINT_URL", a.Endpoint)
	export("AWS_ACCESS_KEY_ID", a.Name)
	export("AWS_SECRET_ACCESS_KEY", a.Secret)
	export("AWS_REGION", a.Region)
	export("AWS_DEFAULT_REGION", a.Region)
	text.WriteString("unset AWS_SESSION_TOKEN AWS_SECURITY_TOKEN\n")
	if a.CA != "" {
		sum := sha256.Sum256([]byte(a.CA))
		fmt.Fprintf(&text, "export AWS_CA_BUNDLE=\"${XDG_CACHE_HOME:-$HOME/.cache}/dfs/ca-%x.pem\"\n", sum[:8])
		fmt.Fprintf(&text, "[ -s \"$AWS_CA_BUNDLE\" ] || { mkdir -p \"${AWS_CA_BUNDLE%%/*}\" && printf %%s %s >\"$AWS_CA_BUNDLE\"; }\n", dfs.ShellQuote(a.CA))
	}
	return text.String()
}
