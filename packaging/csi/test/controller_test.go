//go:build linux

package test

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// rejections: each names its cause, and leaves nothing.
func rejections(s *site) {
	type change func(*csi.CreateVolumeRequest)
	parameter := func(key, value string) change {
		return func(r *csi.CreateVolumeRequest) { r.Parameters = map[string]string{key: value} }
	}
	option := func(option string) change {
		return func(r *csi.CreateVolumeRequest) { r.VolumeCapabilities[0] = capability(rwx, option) }
	}
	source := func(source *csi.VolumeContentSource, bytes int64, files string) change {
		return func(r *csi.CreateVolumeRequest) {
			r.VolumeContentSource, r.CapacityRange.RequiredBytes, r.Parameters = source, bytes, map[string]string{"maxFiles": files}
		}
	}
	s.create("source", 2*mib, nil)
	s.put(s.data("source")+"/a", "a")
	s.put(s.data("source")+"/b", "b")
	s.snapshot("snap", "source")
	for _, test := range []struct {
		change change
		code   codes.Code
		words  string
	}{
		{parameter("replicas", "3"), codes.InvalidArgument, `"replicas"`},
		{parameter("redundancy", "many"), codes.InvalidArgument, "redundancy"},
		{parameter("redundancy", "4+3"), codes.InvalidArgument, "DataNodes"}, // only the cluster knows
		{parameter("dedup", "true"), codes.InvalidArgument, "dedup"},
		{parameter("maxFiles", "0"), codes.InvalidArgument, "maxFiles"},
		{option("allow-setid"), codes.InvalidArgument, `"allow-setid"`},
		{option("noexec,key-file=/x"), codes.InvalidArgument, `"key-file"`},
		{option("timeout"), codes.InvalidArgument, "timeout needs a value"},
		{option("writeback=false"), codes.InvalidArgument, "writeback takes no value"},
		{func(r *csi.CreateVolumeRequest) { r.VolumeCapabilities[0].GetMount().FsType = "ext4" }, codes.InvalidArgument, "ext4"},
		{func(r *csi.CreateVolumeRequest) {
			r.VolumeCapabilities[0].AccessType = &csi.VolumeCapability_Block{Block: &csi.VolumeCapability_BlockVolume{}}
		}, codes.InvalidArgument, "block"},
		{func(r *csi.CreateVolumeRequest) { r.CapacityRange.LimitBytes = 1 }, codes.InvalidArgument, "capacity_range"},
		{source(fromVolume("source"), mib, "9"), codes.OutOfRange, "smaller than its source"},
		{source(fromSnapshot("snap"), mib, "9"), codes.OutOfRange, "smaller than its source"},
		{source(fromSnapshot("snap"), 2*mib, "1"), codes.OutOfRange, "too small"},
		{source(fromVolume("../volumes/source"), 2*mib, "9"), codes.NotFound, "no volume"},
	} {
		r := request("new", mib, nil)
		test.change(r)
		s.refused(failure(s.CreateVolume(s.ctx, r)), test.code, test.words)
	}
	other := request("source", 2*mib, nil)
	other.Parameters = map[string]string{"dedup": "on"}
	s.refused(failure(s.CreateVolume(s.ctx, other)), codes.AlreadyExists, "other parameters")
	s.refused(failure(s.CreateVolume(s.ctx, request("source", 2*mib, fromSnapshot("snap")))), codes.AlreadyExists, "another source")
	s.refused(failure(s.CreateSnapshot(s.ctx, &csi.CreateSnapshotRequest{Name: "x", SourceVolumeId: "none"})), codes.NotFound, "none")
	s.refused(failure(s.CreateSnapshot(s.ctx, &csi.CreateSnapshotRequest{Name: "x", SourceVolumeId: "source", Parameters: other.Parameters})), codes.InvalidArgument, `"dedup"`)
	verdict, err := s.ValidateVolumeCapabilities(s.ctx, &csi.ValidateVolumeCapabilitiesRequest{VolumeId: "source", VolumeCapabilities: []*csi.VolumeCapability{capability(rwx, "sync")}})
	check(s.t, err)
	if verdict.Confirmed != nil || !strings.Contains(verdict.Message, `"sync"`) {
		s.t.Errorf("an unknown mount option gets %v", verdict)
	}

	// A key that cannot see a volume must not take it for deleted.
	s.newKey("blind", "own:/elsewhere")
	d := s.startController("blind", "blind", timeout)
	blind := csi.NewControllerClient(d.conn)
	s.refused(failure(blind.DeleteVolume(s.ctx, &csi.DeleteVolumeRequest{VolumeId: "source"})), codes.PermissionDenied, s.root)
	s.refused(failure(blind.DeleteSnapshot(s.ctx, &csi.DeleteSnapshotRequest{SnapshotId: "snap"})), codes.PermissionDenied, s.root)
	d.stop()
	s.expectTree(s.root, "snapshots/snap/", "volumes/source/", "volumes/source/data/", "volumes/source/data/a", "volumes/source/data/b")
}

// foreignDirectories: the driver neither uses nor deletes what it has not made.
func foreignDirectories(s *site) {
	s.create("ours", mib, nil)
	s.put(s.data("theirs")+"/file", "x")
	check(s.t, s.admin.CopyAll(s.ctx, s.root+"/volumes/ours", s.root+"/volumes/copy", client.Placing{}))
	check(s.t, s.admin.MkdirAll(s.ctx, s.root+"/snapshots/theirs"))
	check(s.t, s.admin.TakeSnapshot(s.ctx, s.root+"/volumes/ours", "manual"))
	for _, id := range []string{"theirs", "copy", "..", ".", "ours/data", "../volumes/ours", "manual"} {
		s.delete(id)
		s.deleteSnapshot(id)
		s.refused(failure(s.ControllerExpandVolume(s.ctx, expansion(id, 2*mib))), codes.NotFound, "no volume")
	}
	s.refused(failure(s.CreateVolume(s.ctx, request("theirs", mib, nil))), codes.AlreadyExists, "has not made")
	s.refused(failure(s.CreateSnapshot(s.ctx, &csi.CreateSnapshotRequest{Name: "theirs", SourceVolumeId: "ours"})), codes.AlreadyExists, "has not made")
	s.refused(failure(s.CreateSnapshot(s.ctx, &csi.CreateSnapshotRequest{Name: "manual", SourceVolumeId: "ours"})), codes.AlreadyExists, "has not taken")
	listed, err := s.ListVolumes(s.ctx, &csi.ListVolumesRequest{})
	check(s.t, err)
	if len(listed.Entries) != 1 {
		s.t.Errorf("ListVolumes returns %v", listed)
	}
	s.delete("ours") // the snapshot of somebody else keeps its directory
	check(s.t, failure(s.admin.Stat(s.ctx, client.SnapshotPath(s.root+"/volumes/ours", "manual")+"/data")))
	s.expectTree(s.root, "snapshots/theirs/", "volumes/copy/", "volumes/copy/data/", "volumes/ours/", "volumes/theirs/", "volumes/theirs/data/", "volumes/theirs/data/file")
}

// paging also has names that are no file names, and deletes the last volume of each page.
func paging(s *site) {
	var want, got []string
	for _, name := range []string{"a", "a-b", "a.b", "../a", ".snapshot", "über\tall"} {
		want = append(want, s.create(name, mib, nil))
	}
	want = append(want, s.create(want[3], mib, nil)) // a name that is the ID of another
	slices.Sort(want)
	for token := ""; ; {
		page, err := s.ListVolumes(s.ctx, &csi.ListVolumesRequest{MaxEntries: 2, StartingToken: token})
		check(s.t, err)
		for _, entry := range page.Entries {
			got = append(got, entry.Volume.VolumeId)
		}
		if len(page.Entries) > 2 {
			s.t.Errorf("a page has %d entries", len(page.Entries))
		}
		s.delete(got[len(got)-1])
		if token = page.NextToken; token == "" {
			break
		}
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("the pages have %q; want %q", got, want)
	}
}

// noQuorum must not look like a volume that is gone. It leaves the cluster down.
func noQuorum(s *site) {
	s.create("v", mib, nil)
	s.snapshot("snap", "v")
	patient := s.newNode("a")
	mounted, _ := patient.mount("v", capability(rwx))
	c := csi.NewControllerClient(s.startController("hasty", "controller", time.Second).conn)
	hasty := s.newNodeWith("b", time.Second)
	dynamic, static := hasty.volume("v", capability(rwx)), hasty.volume("static", capability(rwx))
	static.attributes["path"] = s.data("v")
	running := slices.DeleteFunc(s.bed.Servers(), func(id string) bool { return !s.bed.Running(id) })
	s.bed.Kill(running[1:]...)
	virtual.Eventually(s.t, "the last NameNode knows that it has no quorum", func() bool {
		return failure(c.ListVolumes(s.ctx, &csi.ListVolumesRequest{})) != nil
	})
	capabilities := []*csi.VolumeCapability{capability(rwx)}
	calls := map[string]func() error{
		"create":  func() error { return failure(c.CreateVolume(s.ctx, request("w", mib, fromSnapshot("snap")))) },
		"delete":  func() error { return failure(c.DeleteVolume(s.ctx, &csi.DeleteVolumeRequest{VolumeId: "v"})) },
		"expand":  func() error { return failure(c.ControllerExpandVolume(s.ctx, expansion("v", 2*mib))) },
		"list":    func() error { return failure(c.ListVolumes(s.ctx, &csi.ListVolumesRequest{})) },
		"look up": func() error { return failure(c.ListSnapshots(s.ctx, &csi.ListSnapshotsRequest{SnapshotId: "snap"})) },
		"unsnap":  func() error { return failure(c.DeleteSnapshot(s.ctx, &csi.DeleteSnapshotRequest{SnapshotId: "snap"})) },
		"stage":   dynamic.stage,
		"static":  static.stage,
		"stats":   func() error { return failure(mounted.stats()) },
		"snapshot": func() error {
			return failure(c.CreateSnapshot(s.ctx, &csi.CreateSnapshotRequest{Name: "x", SourceVolumeId: "v"}))
		},
		"validate": func() error {
			return failure(c.ValidateVolumeCapabilities(s.ctx, &csi.ValidateVolumeCapabilitiesRequest{VolumeId: "v", VolumeCapabilities: capabilities}))
		},
	}
	var all sync.WaitGroup
	for name, call := range calls {
		all.Go(func() {
			if err := call(); status.Code(err) != codes.Unavailable {
				s.t.Errorf("%s: %v; want UNAVAILABLE", name, err)
			}
		})
	}
	all.Wait()
	check(s.t, mounted.publish("second", false)) // these need no cluster
	check(s.t, mounted.unpublish("second"))
	check(s.t, mounted.unpublish("pod"))
}

func commandLine(s *site) {
	check(s.t, os.WriteFile(s.dir+"/empty.key", nil, 0o400))
	k := s.newNode("n")
	endpoint := "unix://" + s.dir + "/x.sock"
	for _, test := range []struct {
		key   string
		args  []string
		code  int
		words string
	}{
		{"node", []string{"agent"}, 2, `"agent"`},
		{"node", []string{"node", "--endpoint", endpoint, "--mounter", "m"}, 2, "--node-id is required"},
		{"node", []string{"controller", "--endpoint", s.dir + "/x.sock"}, 2, "unix:///"},
		{"node", []string{"controller", "--endpoint", endpoint, "--root", "/a/../b"}, 2, "--root"},
		{"empty", []string{"controller", "--endpoint", endpoint}, 2, "is empty"},
		{"missing", []string{"mounter", "--listen", s.dir + "/x.sock", "--state-dir", s.dir + "/x"}, 2, "missing.key"},
		{"node", []string{"controller", "--endpoint", "unix://" + s.dir + "/empty.key"}, 1, "is no socket"},
		{"node", k.mounter.args, 1, "only one mounter"},
	} {
		command := s.driver(test.key, test.args...)
		said, _ := command.CombinedOutput() // the exit code is compared
		if code := command.ProcessState.ExitCode(); code != test.code || !strings.Contains(string(said), test.words) {
			s.t.Errorf("%q: exit code %d, %q; want %d with %q", test.args, code, said, test.code, test.words)
		}
	}
	info, err := os.Stat(k.mounter.socket)
	check(s.t, err)
	if info.Mode().Perm() != 0o600 || !listens(k.mounter.socket) {
		s.t.Errorf("the socket of the mounter has the mode %v, or was taken from it", info.Mode())
	}
	k.plugin.stop()

	// A later node plugin may ask for what this mounter does not know, and must not get a mount without it.
	dial := func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", k.mounter.socket) }
	later := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	response, err := later.Post("http://mounter/stage", "application/json", strings.NewReader(`{"volume":"v","staging":"/none","root":"/none","mount":{"sealed":true}}`))
	check(s.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	check(s.t, err)
	if !strings.Contains(string(body), "sealed") || !strings.Contains(string(body), "upgrade it") {
		s.t.Errorf("an unknown field gets %s", body)
	}
}
