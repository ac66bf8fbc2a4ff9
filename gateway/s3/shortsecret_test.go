package s3

import (
	"html"
	"net/http"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/test/testbed/idp"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestAShortSecretSignsForItsKey(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		operator := admin.New(b.Operator)
		short := func(name, text string) *caller {
			key, err := credential.ParseKey(text)
			check(t, err)
			return newCaller(t, b.URL, name, key.S3Secret())
		}
		text := b.Bed.Key("database", "write:/s3/box")
		database := short("database", text)
		database.works()
		database.want("403 AccessDenied", "PUT", "/other", nil)
		short("alice", text).want("403 SignatureDoesNotMatch", "GET", "/box/k", nil)
		for secret, message := range map[string]string{text[:128]: "--s3 --short' prints.", text[:20]: "Check your key and signing method."} {
			a := newCaller(t, b.URL, "database", secret).want("403 SignatureDoesNotMatch", "GET", "/box/k", nil)
			if !strings.HasSuffix(html.UnescapeString(a.Field("Message")), message) {
				t.Errorf("with %d characters of the secret: %s", len(secret), a)
			}
		}

		b.Rotate(database.works)
		newCaller(t, b.gateway(), database.Name, database.Key).works()

		renewed, err := operator.RenewKey(t.Context(), "database", false)
		check(t, err)
		if a := database.Do(t.Context(), "GET", "/box/k", nil); a.Status != http.StatusForbidden {
			t.Errorf("after a renewal: %s", a)
		}
		database = short("database", renewed.Key)
		database.works()
		_, err = operator.RemoveKey(t.Context(), "database", false)
		check(t, err)
		database.want("403 InvalidAccessKeyId", "GET", "/box/k", nil)

		// The same derivation gives the S3 secret of a login, which must go on needing its session token.
		login, err := operator.LoginWithToken(t.Context(), b.trust().Token(idp.Claims{"sub": "job-1"}), 0)
		check(t, err)
		short(login.ID, login.Text).want("400 InvalidToken", "GET", "/box/k", nil)
	})
}
