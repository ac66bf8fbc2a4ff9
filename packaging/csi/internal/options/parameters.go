package options

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/plugin"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/volumes"
)

// usersKeys returns the keys in order, without those that the kubelet and the sidecars add.
func usersKeys(values map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(values)), func(key string) bool {
		return strings.HasPrefix(key, "csi.storage.k8s.io/") || strings.HasPrefix(key, "storage.kubernetes.io/")
	})
}

// Parameters parses the parameters of a StorageClass.
func Parameters(values map[string]string) (p volumes.Parameters, err error) {
	p.Policy = make(map[string]string)
	for _, key := range usersKeys(values) {
		switch value := values[key]; key {
		case dfs.SettingRedundancy, dfs.SettingCompression, dfs.SettingDedup:
			setting, err := dfs.NewStoragePolicy(map[string]string{key: value})
			if err != nil {
				return p, plugin.Invalid("the parameter %s: %v", key, err)
			}
			maps.Copy(p.Policy, setting)
		case "maxFiles":
			p.MaxFiles, err = strconv.ParseInt(value, 10, 64)
			if err != nil || p.MaxFiles < 1 {
				return p, plugin.Invalid("the parameter maxFiles is %.40q; it must be a whole number above 0", value)
			}
		default:
			return p, plugin.Invalid("unknown parameter %.80q; there are redundancy, compression, dedup and maxFiles", key)
		}
	}
	return p, nil
}

// Claim returns "namespace/name" of the PersistentVolumeClaim if the provisioner has added it to the parameters, and
// otherwise "".
func Claim(values map[string]string) string {
	name := values["csi.storage.k8s.io/pvc/name"]
	if name == "" {
		return ""
	}
	return values["csi.storage.k8s.io/pvc/namespace"] + "/" + name
}

// None returns an error if the user has given any parameter. It is for the kinds of parameters that the driver does
// not have, and names kind in the error.
func None(kind string, values map[string]string) error {
	if keys := usersKeys(values); len(keys) > 0 {
		return plugin.Invalid("unknown parameter %.80q; the driver has no %s", keys[0], kind)
	}
	return nil
}

// StaticPath returns the attribute path of a static volume: an existing directory that a PersistentVolume names. It
// returns "" for a volume that the controller has provisioned, and refuses any other attribute.
func StaticPath(attributes map[string]string) (path string, err error) {
	for _, key := range usersKeys(attributes) {
		if key != "path" {
			return "", plugin.Invalid("unknown volume attribute %.80q; there is only path", key)
		}
		parsed, err := dfs.ParsePath(attributes[key])
		if err != nil {
			return "", plugin.Invalid("the volume attribute path: %v", err)
		}
		path = parsed.String()
	}
	return path, nil
}
