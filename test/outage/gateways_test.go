//go:build linux

package outage

import (
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/pkg/sftp"
)

// s3Error marks a 404 as a missing file.
func s3Error(err error) error {
	var response interface{ HTTPStatusCode() int }
	if errors.As(err, &response) && response.HTTPStatusCode() == http.StatusNotFound {
		return errors.Join(fs.ErrNotExist, err)
	}
	return err
}

func s3Gateway(s *site) *protocol {
	ctx := s.t.Context()
	sdk := s3.New(s3.Options{
		BaseEndpoint: new(s.S3URL("s1")), Region: "us-east-1", UsePathStyle: true, HTTPClient: s.GatewayClient(),
		Credentials: credentials.NewStaticCredentialsProvider(user, s.key, ""), Retryer: aws.NopRetryer{},
	})
	bucket := new(path.Base(top))
	key := func(path string) *string { return new(strings.TrimPrefix(path, top+"/")) }
	p := &protocol{name: "s3"}
	p.read = func(path string, to io.Writer) error {
		object, err := sdk.GetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: key(path)})
		if err != nil {
			return s3Error(err)
		}
		return readAll(to, object.Body, nil)
	}
	p.write = func(path string, from io.Reader) error {
		_, err := sdk.PutObject(ctx, &s3.PutObjectInput{Bucket: bucket, Key: key(path), Body: from, ContentLength: new(int64(fileSize))})
		return s3Error(err)
	}
	p.list = func(dir string, found func(string)) error {
		pages := s3.NewListObjectsV2Paginator(sdk, &s3.ListObjectsV2Input{Bucket: bucket, Prefix: key(dir + "/")})
		for pages.HasMorePages() {
			page, err := pages.NextPage(ctx)
			if err != nil {
				return s3Error(err)
			}
			for _, object := range page.Contents {
				found(path.Base(*object.Key))
			}
		}
		return nil
	}
	p.copy = func(from, to string) error {
		_, err := sdk.CopyObject(ctx, &s3.CopyObjectInput{Bucket: bucket, Key: key(to), CopySource: new(*bucket + "/" + *key(from))})
		return s3Error(err)
	}
	p.move = func(from, to string) error {
		if err := p.copy(from, to); err != nil {
			return err
		}
		_, err := sdk.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: bucket, Key: key(from)})
		return s3Error(err)
	}
	return p
}

// webClient sends plain HTTP requests with the user's key.
type webClient struct {
	http      *http.Client
	base      string
	authorize func(*http.Request)
}

// open returns the body of a successful response. Headers are names and values in turn.
func (c webClient) open(method, target string, content io.Reader, headers ...string) (io.ReadCloser, error) {
	request, err := http.NewRequest(method, c.base+target, content)
	if err != nil {
		return nil, err
	}
	if content != nil {
		request.ContentLength = fileSize
	}
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	c.authorize(request)
	response, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode < http.StatusMultipleChoices {
		return response.Body, nil
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode == http.StatusNotFound {
		err = fs.ErrNotExist
	}
	return nil, errors.Join(fmt.Errorf("%s: %q", response.Status, text), err)
}

func (c webClient) do(method, target string, content io.Reader, headers ...string) error {
	body, err := c.open(method, target, content, headers...)
	return readAll(io.Discard, body, err)
}

func (c webClient) get(target string, to io.Writer) error {
	body, err := c.open(http.MethodGet, target, nil)
	return readAll(to, body, err)
}

func (c webClient) decode(method, target string, reply any) error {
	body, err := c.open(method, target, nil)
	if err != nil {
		return err
	}
	defer body.Close()
	return json.NewDecoder(body).Decode(reply)
}

func webDAV(s *site) *protocol {
	c := webClient{s.GatewayClient(), s.WebDAVURL("s1"), func(r *http.Request) { r.SetBasicAuth(user, s.key) }}
	return &protocol{
		name:  "webdav",
		read:  c.get,
		write: func(path string, from io.Reader) error { return c.do(http.MethodPut, path, from) },
		copy:  func(from, to string) error { return c.do("COPY", from, nil, "Destination", c.base+to) },
		move:  func(from, to string) error { return c.do("MOVE", from, nil, "Destination", c.base+to) },
		list: func(dir string, found func(string)) error {
			body, err := c.open("PROPFIND", dir+"/", nil, "Depth", "1")
			if err != nil {
				return err
			}
			defer body.Close()
			document := xml.NewDecoder(body)
			for {
				token, err := document.Token()
				if err == io.EOF {
					return nil
				} else if err != nil {
					return err
				}
				text, _ := token.(xml.CharData)
				if name, ok := strings.CutPrefix(string(text), dir+"/"); ok && name != "" {
					found(name)
				}
			}
		},
	}
}

// dashboard makes the requests of the web page.
func dashboard(s *site) *protocol {
	base := strings.Replace(s.URL("s1"), "http:", "https:", 1)
	c := webClient{s.GatewayClient(), base, func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+s.key) }}
	return &protocol{
		name: "dashboard",
		read: func(path string, to io.Writer) error {
			var link struct{ URL string }
			if err := c.decode(http.MethodPost, "/ui/api/download?path="+path, &link); err != nil {
				return err
			}
			return c.get(link.URL, to)
		},
		write: func(path string, from io.Reader) error {
			return c.do(http.MethodPut, "/ui/api/content?path="+path, from)
		},
		move: func(from, to string) error { return c.do(http.MethodPost, "/ui/api/rename?path="+from+"&to="+to, nil) },
		list: func(dir string, found func(string)) error {
			for after := ""; ; {
				var page struct {
					Rows []struct{ Name string }
					Next string
				}
				if err := c.decode(http.MethodGet, "/ui/api/list?path="+dir+"&after="+after, &page); err != nil {
					return err
				}
				for _, row := range page.Rows {
					found(row.Name)
				}
				if page.Next == "" {
					return nil
				}
				after = page.Next
			}
		},
	}
}

// sftpGateway has a session for each operation, because the requests of one wait for each other.
func sftpGateway(s *site) *protocol {
	const sessions = 8
	idle := make(chan *sftp.Client, sessions)
	for range sessions {
		session, hangUp, err := s.SFTP("s1", user, s.key, time.Hour)
		s.must(err)
		s.t.Cleanup(hangUp)
		idle <- session
	}
	with := func(use func(*sftp.Client) error) error {
		session := <-idle
		defer func() { idle <- session }()
		return use(session)
	}
	p := &protocol{name: "sftp", listsAtOnce: true}
	p.read = func(path string, to io.Writer) error {
		return with(func(session *sftp.Client) error {
			file, err := session.Open(path)
			return readAll(to, file, err)
		})
	}
	p.write = func(path string, from io.Reader) error {
		return with(func(session *sftp.Client) error {
			file, err := session.Create(path)
			return writeAll(from, file, err)
		})
	}
	p.move = func(from, to string) error {
		return with(func(session *sftp.Client) error { return session.Rename(from, to) })
	}
	p.list = func(dir string, found func(string)) error {
		return with(func(session *sftp.Client) error {
			entries, err := session.ReadDir(dir)
			for _, entry := range entries {
				found(entry.Name())
			}
			return err
		})
	}
	return p
}
