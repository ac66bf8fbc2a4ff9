//go:build linux

package browser

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// member is a person whose team has a provider. The accounts are in provider.mjs.
type member struct {
	*person
	nginx        proxy
	issuer       string
	stopProvider func()
	home         string // of the command line
}

// TestSignIn signs in at npm's oidc-provider, through nginx, to three 'dfs server'.
func TestSignIn(t *testing.T) {
	takeTurn(t)
	bed := faults.New(t, faults.Options{Servers: make([]faults.Server, 3)})
	m := &member{nginx: startNginx(t, bed), issuer: "http://" + bed.Address("s2") + ":7900", home: t.TempDir()}
	m.person = &person{Tab: Open(t, bed), cluster: bed.Client(), key: bed.Key("auditor", "read:/payroll")}
	m.mu.Lock()
	m.mayAsk = []string{m.nginx.origin + "/", m.issuer + "/"}
	m.mayFail = []string{m.nginx.origin + "/ui/api/"}
	m.mu.Unlock()
	perform(t, []step{
		{"has a provider", m.hasProvider}, {"is refused", m.isRefused}, {"signs in and out", m.signsInAndOut},
		{"shares until the sign-in ends", m.sharesWhileSignedIn}, {"chooses another account", m.choosesAnotherAccount},
		{"uses the command line", m.usesCommandLine}, {"outlasts a rotation", m.outlastsRotation}, {"ends a credential", m.endsOwnCredential},
		{"manages users", m.managesUsers}, {"expires", m.expires}, {"outlasts the leader", m.outlastsLeader}, {"outlasts the provider", m.outlastsProvider},
	})
}

func (m *member) administer(args ...string) {
	m.t.Helper()
	m.says(m.bed.Command(append([]string{"admin"}, args...)...), true, "")
}

func (m *member) setProvider(maxTTL string) {
	m.t.Helper()
	secret := m.local(m.home, "client-secret", []byte(clientSecret+"\n"))
	m.administer("oidc", "set", "team", "--issuer", m.issuer, "--client-id", "dfs", "--client-secret-file", secret,
		"--scope", "profile", "--scope", "groups", "--max-ttl", maxTTL)
}

func (m *member) hasProvider() {
	m.stopProvider = startProvider(m.t, m.issuer, m.nginx.origin)
	for _, name := range []string{"/reports/q1.txt", "/payroll/may.txt"} {
		_, err := m.cluster.Upload(m.t.Context(), name, strings.NewReader(name), client.UploadOptions{})
		m.must(err)
	}
	m.setProvider("12h")
	m.administer("oidc", "grant", "team", "--group", "analysts", "read:/reports", "write:/home/{user}")
	m.administer("oidc", "grant", "team", "--group", "R&D <Berlin>", "read:/reports")
	m.administer("oidc", "grant", "team", "--group", "operators", "admin")
}

// follow clicks on what leads to another page. No script may be evaluated until that has loaded.
func (m *member) follow(within, label string) {
	m.t.Helper()
	loads := func() int {
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.loads
	}
	before := loads()
	m.clickOnce(within, label)
	m.waitUntil("the page behind "+label, func() bool { return loads() > before })
}

// load opens a URL anew, also if only its fragment differs from the present one.
func (m *member) load(url string) {
	m.t.Helper()
	run(m.Tab, chromedp.Navigate("data:,"))
	run(m.Tab, chromedp.Navigate(url))
}

func (m *member) goToProvider() {
	m.t.Helper()
	m.waitFor(".providers button", "team")
	m.follow(".providers", "Sign in with team")
}

func (m *member) signIn(account string) {
	m.t.Helper()
	m.goToProvider()
	m.follow("form", account)
}

func (m *member) logOut() {
	m.t.Helper()
	m.click("header", "Log out")
	m.waitFor("[role=status]", "You are logged out")
}

func (m *member) seesOnlyTextAndNoCode() {
	m.t.Helper()
	if eval[bool](m.Tab, `'ran' in window || !!document.querySelector('main b, img[src=x]')`) {
		m.t.Error("text of the provider has become markup")
	}
	if left := eval[string](m.Tab, `location.pathname + location.search + document.cookie + (sessionStorage.getItem('signin') ?? '')`); left != "/" {
		m.t.Errorf("the sign-in has left %q", left)
	}
}

func (m *member) seesWhatAnalystsMay() {
	m.t.Helper()
	m.waitFor(".who", "team.analyst")
	m.WaitForState("connected")
	m.visit("#files")
	m.waitFor(".crumbs [aria-current]", "team.analyst")
	m.click(".crumbs", "All files")
	m.waitForTexts(".entry bdi", "home", "reports")
	m.waitForTexts("header nav a", "Files", "Buckets", "Storage", "Credentials")
	m.visit("#file?path=/reports/q1.txt")
	m.waitFor("pre.preview", "/reports/q1.txt")
	m.visit("#file?path=/payroll/may.txt")
	m.waitFor(".view [role=alert]", "/payroll")
	m.visit("#files")
	m.seesOnlyTextAndNoCode()
}

func (m *member) isRefused() {
	m.load(m.nginx.origin + "/")
	m.waitFor(".providers button", "team")
	m.inspect("sign-in")

	m.goToProvider()
	m.load(m.nginx.origin + "/ui/callback?state=another&error=Call+this+number")
	m.waitFor("[role=alert]", "not started in this tab")

	m.signIn("cancel")
	m.waitFor("[role=alert]", "team has refused the sign-in (access_denied: The user has <b>cancelled</b>)")
	m.seesOnlyTextAndNoCode()

	m.signIn("visitor")
	m.waitFor("[role=alert]", `no rule of provider team matches subject "visitor" or its groups ["<img`)
	m.seesOnlyTextAndNoCode()
	m.inspect("sign-in-refused")
	keys, err := admin.New(m.cluster).Keys(m.t.Context())
	if err != nil || slices.ContainsFunc(keys, func(k admin.Key) bool { return k.User != nil }) {
		m.t.Errorf("after a refusal the keys are %v, %v", keys, err)
	}
}

func (m *member) signsInAndOut() {
	m.signIn("analyst")
	m.seesWhatAnalystsMay()
	m.visit("#files?path=/home/team.analyst")
	m.drop(m.local(m.t.TempDir(), "notes.md", []byte(notes)))
	m.uploaded("1 file uploaded")
	m.download("notes.md", []byte(notes))

	text := eval[string](m.Tab, `sessionStorage.getItem('key')`)
	m.says(m.bed.CommandAs(text, "whoami"), true, "team.analyst")
	m.logOut()
	m.says(m.bed.CommandAs(text, "whoami"), false, "")
}

// sharesWhileSignedIn is offered no lifetime beyond the 12 hours of the sign-in.
func (m *member) sharesWhileSignedIn() {
	m.must(m.cluster.MkdirAll(m.t.Context(), "/s3/charts"))
	m.put(m.cluster.Bucket("/s3/charts"), "q1.svg", "a chart", client.ObjectLock{})
	m.signIn("operator")
	m.waitFor(".who", "team.operator")
	m.visit("#bucket?path=/s3/charts")
	m.click(".listing", "Share q1.svg")
	m.waitFor("dialog [name=link]", "X-Amz-Signature")
	if got := m.texts("dialog .choices label"); len(got) != 3 || got[1] != "1 hour" || !strings.HasPrefix(got[2], "Until your sign-in ends") {
		m.t.Errorf("the lifetimes are %q", got)
	}
	link := m.value("link")
	m.fetches(link, http.StatusOK, "a chart")
	m.respond("Done")
	m.logOut()
	m.fetches(link, http.StatusForbidden, "")
	m.must(m.cluster.RemoveAll(m.t.Context(), "/s3"))
}

// choosesAnotherAccount meets a provider whose session would sign the last account in without a question.
func (m *member) choosesAnotherAccount() {
	m.askProvider(http.MethodPost, "/sessions")
	defer m.askProvider(http.MethodPost, "/sessions")
	m.signIn("operator")
	m.waitFor(".who", "team.operator")
	m.logOut()
	m.goToProvider()
	m.waitFor("h1", "The provider")
	m.load(m.nginx.origin + "/")
}

// says runs a command, and checks whether it succeeds and what it prints.
func (m *member) says(command *exec.Cmd, succeeds bool, text string) {
	m.t.Helper()
	output, err := command.CombinedOutput()
	if (err == nil) != succeeds || !strings.Contains(string(output), text) {
		m.t.Fatalf("%s: %v: %s; want success=%t with %q", command.Args[1:], err, output, succeeds, text)
	}
}

// dfs is a command of somebody who has only what 'dfs login' has saved.
func (m *member) dfs(args ...string) *exec.Cmd {
	command := m.bed.Command(args...)
	command.Env = []string{"HOME=" + m.home}
	return command
}

func (m *member) usesCommandLine() {
	login := m.dfs("login", "--oidc", "--ttl", "48m", "https://"+hostPort(m.bed.URL("s1")))
	input, err := login.StdinPipe()
	m.must(err)
	printed, output, err := os.Pipe()
	m.must(err)
	defer printed.Close()
	m.must(printed.SetReadDeadline(time.Now().Add(2 * timeout)))
	login.Stdout, login.Stderr = output, output
	m.must(login.Start())
	m.must(output.Close())
	lines := bufio.NewReader(printed)
	var text, link string
	for link == "" {
		line, err := lines.ReadString('\n')
		text += line
		if err != nil {
			m.t.Fatalf("dfs login has printed no link: %v: %s", err, text)
		}
		link = regexp.MustCompile(regexp.QuoteMeta(m.nginx.origin) + `\S+`).FindString(line)
	}

	m.load(link)
	m.waitFor("main", "valid for 48 minutes")
	m.signIn("analyst")
	m.waitFor("[name=credential]", "dfs-key-1-")
	m.inspect("command-line")
	if eval[int](m.Tab, `sessionStorage.length`) != 0 {
		m.t.Error("the tab keeps something of the sign-in for the command line")
	}
	_, err = fmt.Fprintln(input, eval[string](m.Tab, `document.querySelector('[name=credential]').value`))
	m.must(err)
	rest, err := io.ReadAll(lines)
	m.must(err)
	if err := login.Wait(); err != nil || !strings.Contains(string(rest), "as team.analyst") {
		m.t.Fatalf("dfs login: %v: %s", err, rest)
	}
	m.says(m.dfs("ls", "/reports"), true, "q1.txt")
	m.says(m.dfs("ls", "/payroll"), false, "/payroll")
	issued, err := admin.New(m.cluster).TemporaryCredentials(m.t.Context(), "team.analyst")
	if err != nil || len(issued) != 1 || issued[0].Expires.Sub(issued[0].Created).Round(time.Minute) != 48*time.Minute {
		m.t.Errorf("the credentials are %+v, %v", issued, err)
	}
	m.click("main", "Go to the dashboard")
	m.waitFor("h1", "Log in")
}

func (m *member) askProvider(method, path string) string {
	m.t.Helper()
	request, err := http.NewRequestWithContext(m.t.Context(), method, m.issuer+path, nil)
	m.must(err)
	response, err := http.DefaultClient.Do(request)
	m.must(err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	m.must(err)
	return string(body)
}

func (m *member) outlastsRotation() {
	before := m.askProvider(http.MethodGet, "/jwks")
	m.askProvider(http.MethodPost, "/rotate")
	if m.askProvider(http.MethodGet, "/jwks") == before {
		m.t.Fatal("the provider has kept its signing key")
	}
	m.signIn("analyst")
	m.seesWhatAnalystsMay()
}

// endsOwnCredential gets one for a second terminal, which leaves that of the tab alone.
func (m *member) endsOwnCredential() {
	m.visit("#credentials")
	m.click("main", "Get one for the command line")
	m.signIn("analyst")
	m.waitFor("[name=credential]", "dfs-key-1-")
	text := eval[string](m.Tab, `document.querySelector('[name=credential]').value`)
	second, err := credential.ParseKey(text)
	m.must(err)
	m.click("main", "Go to the dashboard")
	m.click("nav", "Credentials")
	m.waitForTexts(`[data-label="Acts as"]`, "team.analyst", "team.analyst", "team.analyst")
	m.waitFor("dd", "R&D <Berlin>")
	m.seesOnlyTextAndNoCode()
	m.inspect("credentials")
	m.says(m.bed.CommandAs(text, "whoami"), true, "team.analyst")
	m.click(fmt.Sprintf("tr[data-key=%q]", second.ID), "End")
	m.respond("End it")
	m.done("has ended")
	m.says(m.bed.CommandAs(text, "whoami"), false, "")
	m.logOut()
}

func (m *member) managesUsers() {
	const analyst = `tr[data-key="team.analyst"]`
	m.signIn("operator")
	m.waitFor("nav a", "Servers") // it moves the links below
	m.click("nav", "Keys")
	m.waitFor(analyst, "signs in with team as analyst")
	m.click(analyst, "Disable")
	m.respond("Disable")
	m.waitFor(analyst+" .badge", "disabled")
	m.seesOnlyTextAndNoCode()
	m.inspect("users")
	m.says(m.dfs("ls", "/reports"), false, "disabled")
	m.click(analyst, "Enable")
	m.respond("Enable")
	m.waitFor(analyst+" button", "Disable")
	m.says(m.dfs("ls", "/reports"), true, "q1.txt")
	m.click(analyst, "Credentials")
	m.waitForTexts(`[data-label="Acts as"]`, "team.analyst")
	m.logOut()
}

func (m *member) expires() {
	m.setProvider("3s")
	m.signIn("analyst")
	m.waitFor(".login [role=alert]", "expired")
	m.setProvider("12h")
}

// outlastsLeader kills the server that has begun the sign-in, which also leads.
func (m *member) outlastsLeader() {
	m.goToProvider()
	serving := m.nginx.lastUpstream(m.t, m.bed)
	m.bed.WaitUntil(serving+" leads", func() bool {
		return m.bed.Leader() == serving || admin.New(m.cluster).Transfer(m.t.Context(), serving) == nil
	})
	m.bed.Kill(serving)
	m.follow("form", "analyst")
	m.seesWhatAnalystsMay()
}

func (m *member) outlastsProvider() {
	m.stopProvider()
	m.load(m.nginx.origin + "/")
	m.seesWhatAnalystsMay()
	m.says(m.dfs("ls", "/reports"), true, "q1.txt")
	m.logOut()
	m.waitFor(".providers button", "team")
	m.click(".providers", "Sign in with team")
	m.waitFor("[role=alert]", "provider team cannot be used at the moment")
	m.inspect("provider-down")
	m.enter(m.key)
	m.waitForTexts(".entry bdi", "payroll")
}
