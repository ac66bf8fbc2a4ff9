package owner_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

const (
	instance = "0123456789abcdef0123456789abcdef"
	cluster  = "fedcba9876543210fedcba9876543210"

	nameNode    = `{"format":1,"role":"namenode","node_id":"nn1","instance":"` + instance + `","cluster_id":"","incarnation":1,"generation":0}`
	oldNameNode = `{"format":1,"node_id":"nn1","instance":"` + instance + `","cluster_id":"` + cluster + `"}`
	dataNode    = `{"format":1,"role":"datanode","node_id":"dn1","instance":"` + instance + `","term":0}`
	oldDataNode = `{"format":1,"instance":"` + instance + `","node_id":"dn1","cluster_id":"","incarnation":1,"term":0}`
	namespace   = `{"format":1,"cluster_id":"` + cluster + `","applied_index":42,"inodes":[{"a":1}],"applied_index":7}`
)

// dir makes a directory with files; a name that ends with a slash is a
// directory.
func dir(t *testing.T, files map[string]string) string {
	t.Helper()
	root := t.TempDir()
	for name, content := range files {
		path := filepath.Join(root, name)
		err := os.MkdirAll(filepath.Dir(path), 0o700)
		switch {
		case err != nil:
		case strings.HasSuffix(name, "/"):
			err = os.MkdirAll(path, 0o700)
		default:
			err = os.WriteFile(path, []byte(content), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return root
}

type files = map[string]string

// TestWhoMayUse: each daemon keeps out of what is not its own, and says what
// lies there.
func TestWhoMayUse(t *testing.T) {
	ids := func(identity string, beside ...string) files {
		made := files{"identity.json": identity}
		for _, name := range beside {
			made[name] = "x"
		}
		return made
	}
	for name, c := range map[string]struct {
		files  files
		nn, dn string // part of the rejection; "" when it may be used
	}{
		"nothing":                  {files{}, "", ""},
		"files of somebody else":   {files{"lost+found/": "", "photo.jpg": "x", "lock": ""}, "", ""},
		"NameNode":                 {ids(nameNode, "raft/raft.db"), "", "is the meta-dir of NameNode nn1, with a Raft log (raft/)"},
		"new NameNode":             {ids(nameNode), "", "is the meta-dir of NameNode nn1"},
		"NameNode with snapshot":   {files{"identity.json": nameNode, "files.json": namespace}, "", "with a copy of the namespace of cluster " + cluster + " (files.json, at index 42)"},
		"NameNode of earlier":      {ids(oldNameNode, "raft/raft.db"), "", "is the meta-dir of NameNode nn1"},
		"damaged NameNode":         {ids("{", "raft/raft.db"), "", "is the meta-dir of a NameNode"},
		"NameNode, identity lost":  {files{"raft/": ""}, "has the Raft log of a NameNode (raft/) but no identity.json", "is the meta-dir of a NameNode"},
		"DataNode":                 {ids(dataNode, "chunks/2a/000000000000002a"), "is the data directory of DataNode dn1, with chunks", ""},
		"empty DataNode":           {ids(dataNode, "chunks/2a/", "segments/"), "is the data directory of DataNode dn1;", ""},
		"DataNode with segments":   {ids(dataNode, "segments/1"), "is the data directory of DataNode dn1, with chunks", ""},
		"DataNode of earlier":      {ids(oldDataNode), "is the data directory of DataNode dn1", ""},
		"DataNode before volumes":  {ids(oldNameNode, "chunks/"), "is the data directory of DataNode nn1", ""},
		"damaged DataNode":         {ids("", "chunks/2a/000000000000002a"), "is the data directory of a DataNode, with chunks", ""},
		"DataNode, identity lost":  {files{"chunks/2a/000000000000002a": ""}, "is the data directory of a DataNode, with chunks", ""},
		"DataNode took a meta-dir": {ids(oldDataNode, "raft/raft.db", "chunks/"), "is the data directory of DataNode dn1, with a Raft log (raft/)", ""},
		"both, and no role":        {ids(oldNameNode, "raft/raft.db", "chunks/"), "could be either", "could be either"},
		"both, and no identity":    {files{"raft/": "", "segments/1": ""}, "could be either", "could be either"},
		"another kind":             {ids(`{"role":"gateway"}`), `is the directory of a "gateway"`, `is the directory of a "gateway"`},
		"copy of a namespace":      {files{"files.json": namespace}, "holds a copy of the namespace of cluster " + cluster + " (files.json, at index 42); nothing was changed; to bring it back: dfs namenode restore", "holds a copy of the namespace"},
		"copy of nodes":            {files{"nodes.json": "what"}, "holds a copy of a namespace (nodes.json)", "holds a copy of a namespace (nodes.json)"},
		"backup":                   {files{"monday.dfsbackup": ""}, "holds a backup of a namespace (monday.dfsbackup)", ""},
	} {
		t.Run(name, func(t *testing.T) {
			root := dir(t, c.files)
			found, err := owner.Look(root)
			if err != nil {
				t.Fatal(err)
			}
			if _, identified := c.files["identity.json"]; found.Identified != identified {
				t.Errorf("identified: %v", found.Identified)
			}
			check := func(err error, want, flag string) {
				t.Helper()
				switch {
				case want == "" && err == nil:
				case want == "" || dfs.CodeOf(err) != dfs.Conflict:
					t.Errorf("got %v, want %q", err, want)
				default:
					for _, part := range []string{root + " ", want, "nothing was changed", flag} {
						if !strings.Contains(err.Error(), part) {
							t.Errorf("%q does not say %q", err, part)
						}
					}
				}
			}
			check(found.ForNameNode(), c.nn, "meta-dir")
			check(found.ForDataNode(), c.dn, "-data-dir")
		})
	}
}

func TestLookAtNothing(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	found, err := owner.Look(missing)
	if err != nil || found.Identified || found.Role != "" || found.ForNameNode() != nil || found.ForDataNode() != nil {
		t.Errorf("%+v, %v", found, err)
	}
	file := filepath.Join(dir(t, files{"file": ""}), "file")
	if _, err := owner.Look(file); err == nil {
		t.Error("a file is taken for a directory")
	}
}

// TestReadIdentityIsBounded: what is no file, or far too large, is not read, and
// nothing is waited for.
func TestReadIdentityIsBounded(t *testing.T) {
	large := strings.Repeat(" ", 1<<20)
	for name, make := range map[string]func(path string) error{
		"larger than": func(path string) error { return os.WriteFile(path, []byte(large+" "), 0o600) },
		"not a regular file": func(path string) error {
			return syscall.Mkfifo(path, 0o600)
		},
	} {
		root := t.TempDir()
		if err := make(filepath.Join(root, "identity.json")); err != nil {
			t.Fatal(err)
		}
		if _, err := owner.ReadIdentity(root); dfs.CodeOf(err) != dfs.Corrupt || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", name, err)
		}
		if found, err := owner.Look(root); err != nil || !found.Identified || found.Role != "" {
			t.Errorf("%s: %+v, %v", name, found, err)
		}
	}
	if read, err := owner.ReadIdentity(dir(t, files{"identity.json": large})); err != nil || string(read) != large {
		t.Errorf("1 MiB: %v", err)
	}
}

// TestOpened: a name that leads to another file, or to none, is noticed.
func TestOpened(t *testing.T) {
	for name, harm := range map[string]func(root string) error{
		"removed":          os.RemoveAll,
		"moved":            func(root string) error { return os.Rename(root, root+"-away") },
		"one file removed": func(root string) error { return os.Remove(filepath.Join(root, "b")) },
		"replaced by a copy": func(root string) error {
			if err := os.Rename(root, root+"-away"); err != nil {
				return err
			}
			return os.CopyFS(root, os.DirFS(root+"-away"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			root := dir(t, files{"a": "1", "b": "2"})
			var opened owner.Opened
			a, err := os.Open(filepath.Join(root, "a"))
			if err != nil {
				t.Fatal(err)
			}
			defer a.Close()
			if err := opened.AddFile(a); err != nil {
				t.Fatal(err)
			}
			if err := opened.Add(filepath.Join(root, "b")); err != nil {
				t.Fatal(err)
			}
			if err := opened.Check(); err != nil {
				t.Fatal(err)
			}
			if err := harm(root); err != nil {
				t.Fatal(err)
			}
			if err := opened.Check(); err == nil {
				t.Error("it is not noticed")
			}
		})
	}
}

// FuzzLook: whatever lies in a directory, looking does not fail, and both
// daemons never take the same one that has an identity with a role.
func FuzzLook(f *testing.F) {
	for _, seed := range []string{nameNode, oldNameNode, dataNode, oldDataNode, "", "null", `{"role":"x"}`} {
		f.Add([]byte(seed), []byte(namespace), byte(0))
		f.Add([]byte(seed), []byte("{"), byte(7))
	}
	roots := make(map[byte]string)
	for mask := range byte(8) {
		roots[mask] = f.TempDir()
		for bit, name := range []string{"raft", "chunks", "segments"} {
			if mask&(1<<bit) == 0 {
				continue
			}
			if err := os.Mkdir(filepath.Join(roots[mask], name), 0o700); err != nil {
				f.Fatal(err)
			}
		}
	}
	f.Fuzz(func(t *testing.T, identity, document []byte, mask byte) {
		root := roots[mask%8]
		for name, content := range map[string][]byte{"identity.json": identity, "files.json": document} {
			if err := os.WriteFile(filepath.Join(root, name), content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		found, err := owner.Look(root)
		if err != nil || !found.Identified {
			t.Fatal(err)
		}
		if text := fmt.Sprint(found); !strings.HasPrefix(text, root) || len(text) > len(root)+400 {
			t.Fatalf("%q", text)
		}
		if found.Role != "" && found.ForNameNode() == nil && found.ForDataNode() == nil {
			t.Fatalf("a directory of a %s is everybody's", found.Role)
		}
	})
}
