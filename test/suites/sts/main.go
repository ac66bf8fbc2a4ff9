// Sts gets temporary credentials with minio-go, and uses them in the bucket box.
//
//	sts https://HOST:PORT TOKEN-FILE
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

func main() {
	endpoint, tokenFile := os.Args[1], os.Args[2]
	options := credentials.STSAssumeRoleOptions{AccessKey: os.Getenv("AWS_ACCESS_KEY_ID"), SecretKey: os.Getenv("AWS_SECRET_ACCESS_KEY")}
	byKey, err := credentials.NewSTSAssumeRole(endpoint, options)
	check(err)
	byToken, err := credentials.NewSTSWebIdentity(endpoint, func() (*credentials.WebIdentityToken, error) {
		token, err := os.ReadFile(tokenFile)
		return &credentials.WebIdentityToken{Token: string(token)}, err
	})
	check(err)
	options.Policy = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::box/*"}]}`
	readOnly, err := credentials.NewSTSAssumeRole(endpoint, options)
	check(err)
	for _, given := range []*credentials.Credentials{byKey, byToken, readOnly} {
		s3, err := minio.New(strings.TrimPrefix(endpoint, "https://"), &minio.Options{Creds: given, Secure: true, Region: "us-east-1"})
		check(err)
		_, err = s3.PutObject(context.Background(), "box", "minio-go", strings.NewReader("hello"), 5, minio.PutObjectOptions{})
		fmt.Printf("put: %q, ", minio.ToErrorResponse(err).Code)
		object, err := s3.GetObject(context.Background(), "box", "minio-go", minio.GetObjectOptions{})
		check(err)
		content, err := io.ReadAll(object)
		check(err)
		fmt.Printf("get: %s\n", content)
	}
	options.SecretKey = "wrong"
	wrong, err := credentials.NewSTSAssumeRole(endpoint, options)
	check(err)
	_, err = wrong.GetWithContext(nil)
	refusal, _ := err.(credentials.ErrorResponse)
	fmt.Println(refusal.STSError.Code)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
