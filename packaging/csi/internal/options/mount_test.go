package options

import (
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
)

func TestOptionsOfFstab(t *testing.T) {
	for options, want := range map[string]string{
		"rw,noatime,nosuid,nodev":                       "--timeout=10m",
		"defaults,_netdev,x-systemd.automount,dev,suid": "--timeout=10m",
		"ro,rw,noexec,exec,allow_other":                 "--timeout=10m",
		"rw,ro,exec,noexec":                             "--noexec --read-only --timeout=10m",
		"read-only,delegations,attr_timeout=0s":         "--attr-timeout=0s --delegations --read-only --timeout=10m",
		"allow_setid":                                   "refused",
		"exclusive":                                     "refused",
		"writeback=false":                               "refused",
		"delegations,delegations=false":                 "--delegations=false --timeout=10m",
		"delegations=false,delegations":                 "--delegations --timeout=10m",
	} {
		capability, err := ParseCapability(&csi.VolumeCapability{
			AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{MountFlags: []string{options}}},
			AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER},
		})
		flags := []string{"refused"}
		if err == nil {
			flags, err = capability.Flags()
		}
		if got := strings.Join(flags, " "); got != want {
			t.Errorf("%s gives %q and %v, want %q", options, got, err, want)
		}
	}
}
