package doctor

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/localfs/mounts"
	"github.com/dfs-go/dfs-go/test/testbed/port"
)

// table is a resolver: names to addresses, and addresses to names.
type table map[string][]string

func (t table) LookupHost(_ context.Context, host string) ([]string, error) {
	if net.ParseIP(host) != nil {
		return []string{host}, nil
	}
	return t.LookupAddr(context.Background(), host)
}

func (t table) LookupAddr(_ context.Context, key string) ([]string, error) {
	if t[key] == nil {
		return nil, errors.New("no such host")
	}
	return t[key], nil
}

func TestFindings(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(dir+"/file", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	listener := port.Listen(t)
	defer listener.Close()
	taken, closed := listener.Addr().String(), port.Addr(t)
	withoutCluster := func(e *Exam) { e.Status, e.NoStatus = nil, errors.New("nobody answers") }
	type files = map[string]string
	mounted := func(kind, options string) string {
		return "1 0 8:1 / / rw shared:1 - ext4 /dev/sda1 rw\n2 1 8:17 / " + dir + " rw - " + kind + " /dev/sdb1 " + options + "\n"
	}
	for name, c := range map[string]struct {
		change func(*Exam, *Daemon, files)
		check  string
		result Result
		says   string
	}{
		"a free port":       {func(_ *Exam, d *Daemon, _ files) { d.Listen = []string{closed} }, "ports", OK, "is free"},
		"its own port":      {func(_ *Exam, d *Daemon, _ files) { d.Listen = []string{taken} }, "ports", OK, "is running"},
		"another's port":    {func(_ *Exam, d *Daemon, _ files) { d.ID, d.Listen = "nn7", []string{taken} }, "ports", Failed, "ss -ltnp"},
		"a foreign address": {func(_ *Exam, d *Daemon, _ files) { d.Listen = []string{"192.0.2.1:8000"} }, "ports", Failed, "ip address"},
		"a bad secret file": {func(_ *Exam, d *Daemon, _ files) { d.Check = func() error { return errors.New("others can read it") } }, "settings", Failed, "others can read it"},
		"no secret":         {func(_ *Exam, d *Daemon, _ files) { d.SecretFile = "" }, "secret", Warning, "dfs secret new"},
		"a new directory":   {func(*Exam, *Daemon, files) {}, "disks", OK, "can be written"},
		"below a file":      {func(_ *Exam, d *Daemon, _ files) { d.Dirs = []string{dir + "/file/meta"} }, "disks", Failed, "cannot be a directory"},
		"a file":            {func(_ *Exam, d *Daemon, _ files) { d.Dirs = []string{dir + "/file"} }, "disks", Failed, "cannot be written"},
		"all is reserve":    {func(_ *Exam, d *Daemon, _ files) { d.Reserve = 1 << 60 }, "disks", Failed, "reserve"},
		"one disk twice":    {func(_ *Exam, d *Daemon, _ files) { d.Dirs = []string{dir + "/a", dir + "/b"} }, "disks", Warning, "fail together"},
		"not mounted": {func(_ *Exam, _ *Daemon, f files) {
			f["/etc/fstab"] = "# disks\n/dev/sdc " + dir + "/new xfs defaults 0 2\n"
		}, "disks", Failed, "mount " + dir + "/new"},
		"mounted":            {func(_ *Exam, _ *Daemon, f files) { f["/etc/fstab"] = "/dev/sdb1 " + dir + "/ xfs defaults 0 2\n" }, "disks", OK, ""},
		"in memory":          {func(_ *Exam, _ *Daemon, f files) { f["/proc/self/mountinfo"] = mounted("tmpfs", "rw") }, "fsync", Failed, "power cut"},
		"no barriers":        {func(_ *Exam, _ *Daemon, f files) { f["/proc/self/mountinfo"] = mounted("ext4", "rw,nobarrier") }, "fsync", Failed, "nobarrier"},
		"over the network":   {func(_ *Exam, _ *Daemon, f files) { f["/proc/self/mountinfo"] = mounted("nfs4", "rw") }, "fsync", Warning, "nfs4"},
		"good names":         {func(_ *Exam, d *Daemon, _ files) { d.Addresses = []string{"https://self:8000"} }, "names", OK, ""},
		"an unknown name":    {func(_ *Exam, d *Daemon, _ files) { d.Addresses = []string{"nowhere:7000"} }, "names", Failed, "getent hosts nowhere"},
		"an IP address":      {func(e *Exam, d *Daemon, _ files) { withoutCluster(e); d.Addresses = []string{"192.0.2.7:7000"} }, "names", OK, ""},
		"no way back":        {func(_ *Exam, d *Daemon, _ files) { d.Addresses = []string{"stale:7000"} }, "names", Warning, "reverse DNS"},
		"a name of loopback": {func(_ *Exam, d *Daemon, _ files) { d.Addresses = []string{"self:7000", "host2:7000"} }, "names", Warning, "self is 127.0.1.1"},
		"no cluster yet":     {func(e *Exam, _ *Daemon, _ files) { withoutCluster(e) }, "cluster", Warning, "nobody answers"},
		"a firewall":         {func(e *Exam, _ *Daemon, _ files) { e.Status.NameNodes[0].URL = "https://" + closed }, "network", Failed, "NameNode nn1"},
		"the clock here":     {func(e *Exam, _ *Daemon, _ files) { e.Status.Time = e.Answered.Add(time.Hour) }, "clocks", Failed, "60 minutes"},
		"no backups":         {func(*Exam, *Daemon, files) {}, "backups", Warning, "-backup-dir"},
		"many elections":     {func(e *Exam, _ *Daemon, _ files) { e.Status.Elections = 9 }, "leadership", Warning, "9 times"},
		"slow fsyncs":        {func(e *Exam, _ *Daemon, _ files) { e.Status.NameNodes[0].FsyncMedian = 0.1 }, "latency", Warning, "iostat"},
		"no snapshots":       {func(e *Exam, _ *Daemon, _ files) { e.Status.NameNodes[0].SnapshotOverdue = true }, "snapshots", Failed, "dfs admin snapshot"},
		"anything else":      {func(*Exam, *Daemon, files) {}, "cluster", Failed, "no DataNode"},
	} {
		t.Run(name, func(t *testing.T) {
			now := time.Now()
			system := files{"/proc/self/mountinfo": mounted("ext4", "rw")}
			e := Exam{
				Daemons: []Daemon{{Name: "namenode nn1", ID: "nn1", Dirs: []string{dir + "/new/meta"}, Reserve: 1, SecretFile: "secret", Check: func() error { return nil }}},
				Status: &health.Status{
					Leader: "nn1", Time: now, Chunks: health.Chunks{Surveyed: true},
					NameNodes: []health.NameNode{{ID: "nn1", URL: "http://" + taken, Reachable: true, Term: 1, Follows: "nn1"}},
				},
				Asked: now, Answered: now,
				Resolver: table{"self": {"127.0.1.1"}, "host2": {"192.0.2.2"}, "192.0.2.2": {"host2"}, "stale": {"192.0.2.3"}},
				ReadFile: func(name string) ([]byte, error) {
					if content, ok := system[name]; ok {
						return []byte(content), nil
					}
					return nil, fs.ErrNotExist
				},
			}
			if c.change(&e, &e.Daemons[0], system); e.Status != nil {
				e.Status.Judge()
			}
			found := Run(t.Context(), e)
			if !slices.ContainsFunc(found, func(f Finding) bool {
				return f.Check == c.check && f.Result == c.result && strings.Contains(f.Message+strings.Join(f.Advice, " "), c.says)
			}) {
				t.Errorf("no %s finding of %s says %q: %+v", c.result, c.check, c.says, found)
			}
			for _, f := range found {
				if f.Result != OK && len(f.Advice) == 0 {
					t.Errorf("nothing is advised for %+v", f)
				}
			}
		})
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("the doctor has left something behind: %v, %v", left, err)
	}
}

func TestFsyncIsJudgedByItsTime(t *testing.T) {
	for _, c := range []struct {
		rotational string
		took       time.Duration
		want       Result
	}{{"1", 100 * time.Microsecond, Warning}, {"1", 8 * time.Millisecond, OK}, {"0", 100 * time.Microsecond, OK}, {"0", time.Second, Warning}} {
		e := &exam{ReadFile: func(string) ([]byte, error) { return []byte(c.rotational + "\n"), nil }}
		if e.checkFsync("/data", &mounts.Mount{Kind: "xfs"}, c.took); e.found[0].Result != c.want {
			t.Errorf("%+v: %+v", c, e.found)
		}
	}
}

func TestEncryptionFollowsTheDevicesDown(t *testing.T) {
	const luks = "CRYPT-LUKS2-0123-data"
	for name, c := range map[string]struct {
		files map[string]string // below the device
		want  string
	}{
		"no block device":     {nil, "cannot tell"},
		"a plain disk":        {map[string]string{"dev": ""}, "is not encrypted"},
		"LUKS":                {map[string]string{"dev": "", "dm/uuid": luks}, "is encrypted"},
		"dm-integrity":        {map[string]string{"dev": "", "dm/uuid": "CRYPT-INTEGRITY-data", "slaves/sda/dev": ""}, "is not encrypted"},
		"a loop device":       {map[string]string{"dev": "", "loop/backing_file": "/a"}, "cannot tell"},
		"LVM on LUKS":         {map[string]string{"dev": "", "dm/uuid": "LVM-1", "slaves/dm-0/dev": "", "slaves/dm-0/dm/uuid": luks}, "is encrypted"},
		"RAID, half on LUKS":  {map[string]string{"dev": "", "slaves/dm-0/dev": "", "slaves/dm-0/dm/uuid": luks, "slaves/sdb/dev": ""}, "is not encrypted"},
		"a partition of that": {map[string]string{"dev": "", "partition": "1", "../dev": "", "../slaves/dm-0/dev": "", "../slaves/dm-0/dm/uuid": luks}, "is encrypted"},
	} {
		system := make(fstest.MapFS)
		for file, content := range c.files {
			system[filepath.Join("sys/dev/block/8:1", file)] = &fstest.MapFile{Data: []byte(content)}
		}
		e := &exam{
			ReadFile: func(name string) ([]byte, error) { return system.ReadFile(filepath.Clean(name[1:])) },
			ReadDir:  func(name string) ([]os.DirEntry, error) { return system.ReadDir(filepath.Clean(name[1:])) }}
		if e.encryption("/data", "8:1", health.Encryption{}); len(e.found) != 1 || e.found[0].Result != OK || !strings.Contains(e.found[0].Message, c.want) {
			t.Errorf("%s: %+v", name, e.found)
		}
	}
}
