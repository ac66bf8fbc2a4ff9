package doctor

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/health"
)

// Result is how a check went.
type Result string

// The results.
const (
	OK      Result = "ok"
	Warning Result = "warning" // it works, and may cause trouble
	Failed  Result = "failed"
)

// Finding is the result of one check of one thing.
type Finding struct {
	Check   string   `json:"check"`
	Result  Result   `json:"result"`
	Message string   `json:"message"`
	Advice  []string `json:"advice,omitempty"`
}

// Daemon describes a daemon that is to run on this machine.
type Daemon struct {
	Name       string   // like "namenode nn1"
	ID         string   // "" for a separate gateway
	Listen     []string // [HOST]:PORT
	Addresses  []string // base URLs or HOST:PORT: those that it advertises, and those that it calls
	Dirs       []string
	Reserve    int64 // bytes that stay free on each disk; 0 for the default
	SecretFile string
	// Check validates its settings as a start would, and reads its secret file.
	Check func() error
}

// Resolver looks names up: a *net.Resolver.
type Resolver interface {
	LookupHost(ctx context.Context, host string) ([]string, error)
	LookupAddr(ctx context.Context, addr string) ([]string, error)
}

// Exam is what is to be checked.
type Exam struct {
	Daemons []Daemon
	Dirs    []string // more directories, of no daemon yet
	// Status is the cluster's status, requested at Asked and received at Answered. It is nil if the request has failed,
	// and NoStatus is then the error.
	Status          *health.Status
	NoStatus        error
	Asked, Answered time.Time
	CA              string // of the cluster, in PEM; "" if the caller may not ask for it

	Resolver Resolver                                 // nil: that of the system
	ReadFile func(name string) ([]byte, error)        // for /proc, /sys and /etc/fstab; nil: os.ReadFile
	ReadDir  func(name string) ([]os.DirEntry, error) // for /sys; nil: os.ReadDir
}

// timeout is for one lookup or one connection.
const timeout = 3 * time.Second

// exam is one run of the checks of an Exam. Each check appends its findings to found.
type exam struct {
	Exam
	found []Finding
}

// Run makes all checks. A disk that hangs ends it after half a minute, with a finding.
func Run(ctx context.Context, subject Exam) []Finding {
	e := &exam{Exam: subject}
	if e.Resolver == nil {
		e.Resolver = net.DefaultResolver
	}
	if e.ReadFile == nil {
		e.ReadFile = os.ReadFile
	}
	if e.ReadDir == nil {
		e.ReadDir = os.ReadDir
	}
	for i := range e.Daemons {
		d := &e.Daemons[i]
		e.settings(d)
		e.ports(ctx, d)
	}
	e.disks(ctx)
	e.openFiles()
	e.names(ctx)
	e.cluster(ctx)
	e.addresses(ctx)
	return e.found
}

// Passed tells whether nothing has failed.
func Passed(findings []Finding) bool {
	return !slices.ContainsFunc(findings, func(f Finding) bool { return f.Result == Failed })
}

func (e *exam) ok(check, format string, args ...any) {
	e.found = append(e.found, Finding{Check: check, Result: OK, Message: fmt.Sprintf(format, args...)})
}

func (e *exam) add(check string, result Result, message string, advice ...string) {
	e.found = append(e.found, Finding{Check: check, Result: result, Message: message, Advice: advice})
}
