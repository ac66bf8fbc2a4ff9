package operator

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file is what the command line does with temporary credentials.

// logoutTimeout bounds how long a logout waits for a cluster that may be gone.
const logoutTimeout = 10 * time.Second

// connect makes a client for exactly these NameNodes. credentialText is a key, the fingerprint of a CA, or "".
func connect(run *subcommand.Run, urls []string, credentialText string) (*client.Client, error) {
	c, err := client.New(client.Config{NameNodes: urls, Credential: credentialText, Timeout: run.Timeout, Notice: run.Notice, Network: run.Network})
	if err != nil {
		return nil, arguments.Errorf("%s", err)
	}
	return c, nil
}

// printLoginLink prints the URL at which to sign in. Unlike exchangeToken, it needs no fingerprint of the cluster's
// CA: it sends no secret, and the credential that the user will paste names the CA.
func printLoginLink(ctx context.Context, run *subcommand.Run, urls []string, ttl time.Duration) error {
	c, err := connect(run, urls, "")
	if err != nil {
		return err
	}
	defer c.Close()
	options, err := admin.New(c).LoginOptions(ctx)
	switch {
	case err != nil:
		return err
	case len(options.Providers) == 0:
		return dfs.Errorf(dfs.NotFound, "this cluster has no identity provider for people; an operator adds one with 'dfs admin oidc set'")
	case options.DashboardURL == "":
		return dfs.Errorf(dfs.NotFound, "this cluster does not know the URL of its dashboard; an operator gives the servers --dashboard-url")
	}
	link := options.DashboardURL + "/#/cli-login"
	if ttl > 0 {
		link += fmt.Sprintf("?ttl=%d", max(1, ttl/time.Second))
	}
	_, err = fmt.Fprintf(run.Stderr, "Open this link in a browser, sign in, and paste the credential here:\n\n  %s\n\n", display.Line(link))
	return err
}

// exchangeToken exchanges the JWT in file for a temporary credential. It sends the JWT only to a cluster whose CA is
// known, from the credential of this run or else from the saved login.
func exchangeToken(ctx context.Context, run *subcommand.Run, urls []string, saved subcommand.Login, file string, ttl time.Duration) (credential.Key, error) {
	fingerprint, err := run.Fingerprint(saved)
	if err != nil {
		return credential.Key{}, err
	}
	if fingerprint == "" {
		return credential.Key{}, arguments.Errorf("a token is shown only to a cluster that proves who it is: set DFS_KEY to what 'dfs secret show --fingerprint' prints on a server")
	}
	token, err := readJWT(ctx, run, file)
	if err != nil {
		return credential.Key{}, err
	}
	c, err := connect(run, urls, string(fingerprint))
	if err != nil {
		return credential.Key{}, err
	}
	defer c.Close()
	issued, err := admin.New(c).LoginWithToken(ctx, token, ttl)
	if err != nil {
		return credential.Key{}, err
	}
	return credential.ParseKey(issued.Text)
}

// endLogin ends a saved credential if it is a temporary one. A failure does not prevent the logout.
func endLogin(ctx context.Context, run *subcommand.Run, saved subcommand.Login) {
	key, err := credential.ParseKey(credential.Clean(saved.Key))
	if err != nil || !dfs.IsTemporaryID(string(key.ID)) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, logoutTimeout)
	defer cancel()
	c, err := connect(run, saved.NameNodes, saved.Key)
	if err == nil {
		defer c.Close()
		_, err = admin.New(c).EndTemporaryCredential(ctx, string(key.ID))
	}
	if err != nil && dfs.CodeOf(err) != dfs.Unauthenticated { // Unauthenticated: it has ended already
		run.Notice(fmt.Sprintf("warning: credential %s stays valid until it expires or 'dfs admin credential rm %[1]s': %s", key.ID, dfs.MessageOf(err)))
	}
}

// mentionReplaced prints a notice if a new login has replaced a temporary credential that still works. It does not
// end that credential, because an S3 client may be using it, or a mount that has not yet read the new one.
func mentionReplaced(ctx context.Context, run *subcommand.Run, saved subcommand.Login) {
	key, err := credential.ParseKey(credential.Clean(saved.Key))
	if err != nil || !dfs.IsTemporaryID(string(key.ID)) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, logoutTimeout)
	defer cancel()
	var who admin.Identity
	c, err := connect(run, saved.NameNodes, saved.Key)
	if err == nil {
		defer c.Close()
		who, err = admin.New(c).Whoami(ctx, admin.Current)
	}
	if dfs.CodeOf(err) == dfs.Unauthenticated {
		// The credential is rejected now, but would work again if its user is only disabled. So end it for good.
		endLogin(ctx, run, saved)
		return
	}
	until := "it expires"
	if who.Temporary != nil {
		until = display.Time(who.Temporary.Expires)
	}
	run.Notice(fmt.Sprintf("the earlier login stays valid until %s, for programs that use it, and also after 'dfs logout'; end it with 'dfs admin credential rm %s'", until, key.ID))
}

// printOwnS3 prints the S3 credentials that ownS3 returns for the caller.
func printOwnS3(ctx context.Context, run *subcommand.Run, c *admin.Client, who admin.Identity, credentialText string) error {
	if who.Key == nil || who.Key.ID == admin.Anonymous {
		return dfs.Errorf(dfs.Conflict, "credentials for S3 stand for a key, and you use none; log in with 'dfs login'")
	}
	if err := run.MakeOutputPrivate(); err != nil {
		return err
	}
	s3, err := ownS3(ctx, c, who, credentialText)
	if err != nil {
		return err
	}
	if run.JSON {
		return run.PrintJSON(map[string]any{"access_key_id": s3.ID, "secret_access_key": s3.SecretAccessKey, "session_token": s3.SessionToken, "expires": s3.Expires})
	}
	return run.PrintLines([]string{"AWS_ACCESS_KEY_ID=" + s3.ID, "AWS_SECRET_ACCESS_KEY=" + s3.SecretAccessKey, "AWS_SESSION_TOKEN=" + s3.SessionToken})
}

// ownS3 returns temporary S3 credentials for the caller. If the caller uses a temporary login, they are derived from
// its text, credentialText. For a permanent key, the cluster issues new ones.
func ownS3(ctx context.Context, c *admin.Client, who admin.Identity, credentialText string) (admin.Issued, error) {
	if who.Temporary == nil {
		return c.AssumeRole(ctx, admin.Session{})
	}
	login, err := credential.ParseKey(credential.Clean(credentialText))
	return admin.Issued{TemporaryCredential: *who.Temporary, SecretAccessKey: login.S3Secret(), SessionToken: login.SessionToken(who.Temporary.Expires)}, err
}

// printIdentity shows the caller's key, and who stands behind it.
func printIdentity(run *subcommand.Run, who admin.Identity) error {
	var notes []string
	if who.User != nil {
		notes = append(notes, fmt.Sprintf("signed in at %s as subject %s", who.User.Issuer, who.User.Subject))
	}
	if who.Temporary != nil {
		notes = append(notes, fmt.Sprintf("credential %s expires at %s", who.Temporary.ID, display.Time(who.Temporary.Expires)))
	}
	return cmp.Or(printKeys(run, *who.Key), run.PrintLines(notes))
}

func listTemporary(ctx context.Context, run *subcommand.Run, c *admin.Client) error {
	all, err := c.TemporaryCredentials(ctx, "")
	if err != nil {
		return err
	}
	if run.JSON {
		return run.PrintJSON(map[string][]admin.TemporaryCredential{"credentials": all})
	}
	t := display.NewTable(run.Stdout)
	t.Row("ACCESS KEY ID", "KEY", "KIND", "SESSION", "CREATED", "EXPIRES", "GROUPS", "GRANTS")
	for _, c := range all {
		kind := "S3"
		if c.Login {
			kind = "login"
		} else if c.SessionPolicy {
			kind = "S3, with policy"
		}
		groups, grants := rightsCells(c.Rights)
		t.Row(c.ID, c.Key, kind, c.SessionName, display.Time(c.Created), display.Time(c.Expires), groups, grants)
	}
	return t.Flush()
}

func rightsCells(rights *admin.CredentialRights) (groups, grants string) {
	groups = strings.Join(rights.Groups, ",")
	if rights.SharedGroups {
		groups += " (shared)"
	}
	return groups, strings.Join(rights.Grants, " ")
}

// removeCredential ends a temporary or an imported credential. The ID of an imported one may have any form.
func removeCredential(ctx context.Context, c *admin.Client, id string) (admin.Change, error) {
	if !dfs.IsTemporaryID(id) {
		return c.RemoveCredential(ctx, id)
	}
	change, err := c.EndTemporaryCredential(ctx, id)
	if err == nil {
		return change, nil
	}
	if dfs.CodeOf(err) == dfs.NotFound { // it may be an imported one that looks temporary
		if removed, removeErr := c.RemoveCredential(ctx, id); removeErr == nil {
			return removed, nil
		}
	}
	return change, err
}
