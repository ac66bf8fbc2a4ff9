package daemon

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/encryption"
	"github.com/dfs-go/dfs-go/namenode/renewal"
	"github.com/dfs-go/dfs-go/server/roles"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

// renewalTarget is the NameNode that 'dfs namenode restore' or 'dfs namenode recover' works on.
type renewalTarget struct {
	id, metaDir, dir, masterKey string // the flags

	keyring *encryption.Keyring
	server  *serverdir.Dir    // locked; nil for a separate daemon
	record  *serverdir.Record // nil also for a server that has lost its directory
}

// open checks the flags, and unlocks the encryption of the directory. For a server, it also takes the directory's lock,
// and sets server, record, metaDir and id.
func (t *renewalTarget) open() error {
	if t.dir != "" && t.metaDir != "" {
		return arguments.Errorf("-dir is for a server and -meta-dir for a separate NameNode; give only one")
	}
	if t.dir == "" && (t.id == "" || t.metaDir == "") {
		return arguments.Errorf("-dir is required, or -id and -meta-dir for a separate NameNode; see -help")
	}
	if err := roles.CheckEach("-id", dfs.ParseNodeID, t.id); err != nil {
		return err
	}
	if err := t.unlock(); err != nil {
		return err
	}
	if t.dir == "" { // -meta-dir may name the meta-dir of a server
		t.dir = serverOf(t.metaDir)
	}
	if t.dir == "" { // a separate NameNode
		return nil
	}
	const create = false
	server, err := serverdir.Open(t.dir, create)
	if err != nil {
		return err
	}
	t.server = server
	t.metaDir = server.File(serverdir.Meta)
	if t.record, err = server.Load(); err != nil {
		return err
	}
	switch {
	case t.record == nil && t.id == "":
		return arguments.Errorf("%s is not the directory of a server; if that is lost, give the server's name with -id", server.Path)
	case t.record == nil: // a lost directory, and -id names the server
	case t.id == "":
		t.id = string(t.record.NameNodeID)
	case t.id != string(t.record.NameNodeID):
		return arguments.Errorf("%s belongs to the server %s, not %s; leave -id out", server.Path, t.record.NameNodeID, t.id)
	}
	return nil
}

// unlock unlocks an encrypted directory with the master key. It must run before anything else looks at it.
func (t *renewalTarget) unlock() (err error) {
	if t.masterKey == "" {
		if t.masterKey, err = arguments.MasterKeyFile(); err != nil {
			return err
		}
	}
	t.keyring = encryption.NewKeyring(t.masterKey)
	if err := t.keyring.Load(); err != nil {
		return err
	}
	if t.dir == "" {
		return t.keyring.Unlock(t.metaDir)
	}
	if err := t.keyring.Unlock(t.dir); err != nil {
		return err
	}
	return t.keyring.Unlock(filepath.Join(t.dir, serverdir.Meta))
}

// prepare encrypts the directory that a restore creates, if there is a master key. A server that still has its
// directory keeps it as it is, and is refused if that lacks a required encryption.
func (t *renewalTarget) prepare(requiresEncryption bool) error {
	if requiresEncryption {
		t.keyring.SetRequired()
	}
	switch {
	case t.server == nil: // a separate NameNode
		return t.keyring.Prepare(t.metaDir)
	case t.record == nil: // a server that has lost its directory
		return t.keyring.Prepare(t.server.Path)
	}
	// CheckRequired looks up what Unlock has recorded under the same path. Unlock again, because open has made
	// t.metaDir absolute since the first time.
	if err := t.keyring.Unlock(t.metaDir); err != nil {
		return err
	}
	return t.keyring.CheckRequired(t.metaDir)
}

func (t *renewalTarget) close() {
	if t.server != nil {
		_ = t.server.Close() // it was only locked
	}
}

// serverOf returns the directory of the server to which metaDir belongs, or "" if it belongs to no server.
func serverOf(metaDir string) string {
	dir, name := filepath.Split(filepath.Clean(metaDir))
	dir = filepath.Clean(dir)
	if name != serverdir.Meta || !serverdir.IsServer(dir) {
		return ""
	}
	return dir
}

// nextForServer says what is to be done after a restore or a recovery.
func (t *renewalTarget) nextForServer(renewed renewal.Renewed) string {
	var b strings.Builder
	b.WriteString("\nNext, as docs/runbooks/recovery.md describes:\n")
	if t.record != nil {
		b.WriteString("  1. Start this server: 'systemctl start dfs'. It has the only NameNode.\n")
	} else {
		fmt.Fprintf(&b, "  1. Put the secret into %s, and start this server once with --peers %s\n     and a --data-dir for each of its disks. It has the only NameNode.\n",
			t.server.File(serverdir.Secret), strings.TrimPrefix(renewed.Member.URL, "https://"))
	}
	if len(renewed.Removed) == 0 {
		b.WriteString("  2. Start the other servers, if there are any: they report their chunks.\n")
	} else {
		fmt.Fprintf(&b, `  2. %s removed from the Raft group. On each OTHER server that still has its chunks, stop it,
     move the directory meta in its own --dir away, and start it: it joins again by itself.
     Keep %s on this server.
     For a machine that is gone, add another, and run 'dfs admin server remove NAME'.
`, removedText(renewed.Removed), t.metaDir)
	}
	b.WriteString(checkChunksStep)
	return b.String()
}
