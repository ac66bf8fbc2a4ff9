//go:build linux

package protocols

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"
)

const kubernetesIssuer = "https://kubernetes.default.svc"

// startKubernetes runs an API server on loopback until the test ends, and returns its kubectl.
func startKubernetes(t *testing.T) (kubectl func(args ...string) []byte) {
	for _, tool := range []string{"kube-apiserver", "etcd", "kubectl"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is not installed", tool)
		}
	}
	need(t, "openssl")
	dir := t.TempDir()
	run(t, dir, nil, "openssl", "ecparam", "-name", "prime256v1", "-genkey", "-noout", "-out", "key.pem")
	check(t, os.WriteFile(dir+"/tokens", []byte("token,admin,1,system:masters\n"), 0o600))
	log, err := os.Create(dir + "/log")
	check(t, err)
	defer log.Close() // the processes have their own descriptors
	start := func(program string, args ...string) {
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir, cmd.Stdout, cmd.Stderr = dir, log, log
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		check(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Wait() }) // the context kills it
	}
	etcd, peer, port := "http://127.0.0.1:"+freePort(t), "http://127.0.0.1:"+freePort(t), freePort(t)
	start("etcd", "--data-dir", "etcd", "--unsafe-no-fsync", "--listen-client-urls", etcd, "--advertise-client-urls", etcd,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default="+peer)
	start("kube-apiserver", "--etcd-servers", etcd, "--cert-dir", dir, "--token-auth-file", "tokens", "--service-cluster-ip-range", "10.1.0.0/24",
		"--bind-address", "127.0.0.1", "--secure-port", port, "--advertise-address", "127.0.0.1", "--endpoint-reconciler-type", "none",
		"--service-account-issuer", kubernetesIssuer, "--service-account-key-file", "key.pem", "--service-account-signing-key-file", "key.pem")

	command := func(args ...string) *exec.Cmd {
		server := []string{"--server", "https://127.0.0.1:" + port, "--insecure-skip-tls-verify", "--token", "token"}
		cmd := exec.CommandContext(t.Context(), "kubectl", append(server, args...)...)
		cmd.Env = []string{"HOME=" + dir, "KUBECONFIG=/dev/null"}
		return cmd
	}
	for end := time.Now().Add(3 * time.Minute); !listens(port) || command("get", "--raw", "/readyz").Run() != nil; time.Sleep(time.Second) {
		if time.Now().After(end) {
			printed, _ := os.ReadFile(log.Name())
			t.Fatalf("the API server is not ready:\n%s", printed[max(0, len(printed)-4000):])
		}
	}
	return func(args ...string) []byte {
		cmd := command(args...)
		cmd.Stderr = t.Output()
		printed, err := cmd.Output()
		check(t, err)
		return printed
	}
}

// renewDuringUpload has the SDK for Go replace the credential of a service account between two parts.
func renewDuringUpload(t *testing.T, s *site) {
	kubectl, ctx, dir := startKubernetes(t), t.Context(), t.TempDir()
	for _, namespace := range []string{"logs", "other"} {
		kubectl("create", "namespace", namespace)
		kubectl("create", "serviceaccount", "writer", "--namespace", namespace)
	}
	tokenOf := func(namespace, audience string) []byte {
		return kubectl("create", "token", "writer", "--namespace", namespace, "--audience", audience)
	}
	jwks, tokenFile := filepath.Join(dir, "jwks.json"), filepath.Join(dir, "token")
	check(t, os.WriteFile(jwks, kubectl("get", "--raw", "/openid/v1/jwks"), 0o600))
	s.operate(t, "admin", "oidc", "set", "k8s", "--issuer", kubernetesIssuer, "--audience", "dfs", "--jwks-file", jwks)
	s.operate(t, "admin", "oidc", "grant", "k8s", "--subject", "system:serviceaccount:logs:*", "write:/s3/logs")

	const role = "arn:aws:iam:::role/any"
	tokens := sts.New(sts.Options{BaseEndpoint: new(s.S3URL("s1")), Region: "us-east-1", HTTPClient: s.GatewayClient()})
	for want, token := range map[string][]byte{"InvalidIdentityToken": tokenOf("logs", "another"), "AccessDenied": tokenOf("other", "dfs")} {
		_, err := tokens.AssumeRoleWithWebIdentity(ctx, &sts.AssumeRoleWithWebIdentityInput{RoleArn: new(role), RoleSessionName: new("pod"), WebIdentityToken: new(string(token))})
		if rejection, ok := errors.AsType[smithy.APIError](err); !ok || rejection.ErrorCode() != want {
			t.Errorf("%v; want %s", err, want)
		}
	}

	provider := stscreds.NewWebIdentityRoleProvider(tokens, role, stscreds.IdentityTokenFile(tokenFile))
	cache := aws.NewCredentialsCache(provider)
	sdk := s3.New(s3.Options{BaseEndpoint: new(s.S3URL("s2")), Region: "us-east-1", UsePathStyle: true, HTTPClient: s.GatewayClient(), Credentials: cache})
	check(t, os.WriteFile(tokenFile, tokenOf("logs", "dfs"), 0o600))
	bucket, key, content := new("logs"), new("today"), noise(6*mib)
	upload, err := sdk.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: bucket, Key: key})
	check(t, err)
	var parts []types.CompletedPart
	for part := range slices.Chunk(content, 5*mib) {
		number := new(int32(len(parts) + 1))
		stored, err := sdk.UploadPart(ctx, &s3.UploadPartInput{Bucket: bucket, Key: key, UploadId: upload.UploadId, PartNumber: number, Body: bytes.NewReader(part)})
		check(t, err)
		parts = append(parts, types.CompletedPart{PartNumber: number, ETag: stored.ETag})

		// As the kubelet does, replace the token. The old credential is ended, so that only a new one can go on.
		check(t, os.WriteFile(tokenFile, tokenOf("logs", "dfs"), 0o600))
		old, err := cache.Retrieve(ctx)
		check(t, err)
		s.operate(t, "admin", "credential", "rm", old.AccessKeyID)
		cache.Invalidate() // stands for the hour after which the SDK renews
	}
	_, err = sdk.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
		Bucket: bucket, Key: key, UploadId: upload.UploadId, MultipartUpload: &types.CompletedMultipartUpload{Parts: parts},
	})
	check(t, err)
	object, err := sdk.GetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: key})
	check(t, err)
	defer object.Body.Close()
	if got, err := io.ReadAll(object.Body); err != nil || !bytes.Equal(got, content) {
		t.Errorf("the object has %d other bytes, %v", len(got), err)
	}
}
