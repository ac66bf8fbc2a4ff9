package health

import (
	"fmt"
	"slices"
)

// The values of Encryption.Method.
const (
	Fscrypt = "fscrypt"
	DMCrypt = "dm-crypt"
	Plain   = "plain"
)

// Encryption says how a directory is encrypted at rest.
type Encryption struct {
	// Method is "" for a node that is down, and for a disk that is missing.
	Method string `json:"method"`
	// Key is the fingerprint of the master key. It is "" if the directory has no key that is encrypted
	// to a master key: another tool keeps its key, or the key is lost.
	Key           string `json:"key,omitempty"`
	KeyOnSameDisk bool   `json:"key_on_same_disk,omitempty"` // whoever gets the disk gets the key file too
	HasMasterKey  bool   `json:"has_master_key,omitempty"`   // the node was started with one
	ExternalKey   bool   `json:"external_key,omitempty"`     // another tool is known to keep the directory's key

	// KeyFileProblem says why the next start would not find Key in the file of the master key.
	KeyFileProblem string `json:"key_file_problem,omitempty"`
	// CopyProblem says why the directory's key is not kept twice, under the newest master key.
	CopyProblem string `json:"copy_problem,omitempty"`
}

// KeyLost tells whether only the kernel still has the key of the directory, which can therefore be
// read until its disk is unmounted, and never again.
func (e Encryption) KeyLost() bool {
	nodeShouldKeepKey := e.Method == Fscrypt && e.HasMasterKey && !e.ExternalKey
	return nodeShouldKeepKey && e.Key == ""
}

// Encrypted tells whether the directory is known to be encrypted.
func (e Encryption) Encrypted() bool { return e.Method == Fscrypt || e.Method == DMCrypt }

// Directory is a directory in which a node keeps data.
type Directory struct {
	Node       string     `json:"node"`
	Role       string     `json:"role"` // server, namenode or datanode
	Dir        string     `json:"dir"`  // "" if the node has not reported it
	Encryption Encryption `json:"encryption"`
}

// Directories lists the directories of all NameNodes and DataNodes. Only a leader knows those of the DataNodes.
func (s *Status) Directories() []Directory {
	dirs := []Directory{}
	for _, n := range s.NameNodes {
		dirs = append(dirs, Directory{Node: n.ID, Role: "namenode", Dir: n.MetaDir, Encryption: n.Encryption})
	}
	for _, n := range s.DataNodes {
		if n.State == "down" || len(n.Disks) == 0 { // one entry without Dir: it may come back with other directories
			dirs = append(dirs, Directory{Node: n.ID, Role: "datanode"})
			continue
		}
		if n.Server != nil {
			dirs = append(dirs, Directory{Node: n.ID, Role: "server", Dir: n.Server.Dir, Encryption: n.Server.Encryption})
		}
		for _, d := range n.Disks {
			dirs = append(dirs, Directory{Node: n.ID, Role: "datanode", Dir: d.Dir, Encryption: d.Encryption})
		}
	}
	return dirs
}

// String names the directory in a sentence.
func (d Directory) String() string {
	if d.Dir == "" {
		return d.Role + " " + d.Node
	}
	return d.Dir + " of " + d.Node
}

const rescueSection = `"Rescue a directory whose key is lost" in docs/encryption.md`

// LockedOutByReboot says which directories of these nodes could not be unlocked after a reboot.
// It returns "" if there are none. Directories whose key is lost take precedence. Without those, it names the last
// directory whose key file has a problem.
func (s *Status) LockedOutByReboot(nameNodes, dataNodes []string) string {
	var lost []string
	keyFileText := ""
	for _, d := range s.Directories() {
		nodes := dataNodes
		if d.Role == "namenode" {
			nodes = nameNodes
		}
		switch {
		case !slices.Contains(nodes, d.Node): // of a node that is not rebooted
		case d.Encryption.KeyLost():
			lost = append(lost, d.String())
		case d.Encryption.KeyFileProblem != "":
			keyFileText = fmt.Sprintf("%s could not be unlocked again: %s", d, d.Encryption.KeyFileProblem)
		}
	}
	if len(lost) == 0 {
		return keyFileText
	}
	return fmt.Sprintf("a reboot would destroy %s, whose key is lost; stopping only the process does no harm; follow %s", listed(lost), rescueSection)
}

// lostKeys reports the encrypted directories whose key is lost. Judge calls it early, so that its finding comes
// first: the next reboot destroys data that can still be saved.
func (e *evaluator) lostKeys() {
	var lost []string
	for _, d := range e.Directories() {
		if d.Encryption.KeyLost() {
			lost = append(lost, d.String())
		}
	}
	if len(lost) == 0 {
		return
	}
	reason := fmt.Sprintf("DO NOT REBOOT: %s, and cannot be unlocked again once the disk is unmounted: %s.",
		counted(len(lost), "encrypted directory has lost its key", "encrypted directories have lost their keys"), listed(lost))
	e.add(KeyLost, AtRisk, "", reason,
		"Copy each of these directories into a new encrypted one now, while it can be read: follow "+rescueSection+". `dfs admin encryption status` lists them.")
}

// keyProblems reports master keys that the next start would not find, and directory keys that lack their second
// copy. Each of the two is reported once for a node, about the first directory that has the problem.
func (e *evaluator) keyProblems() {
	reportedKeyFile := make(map[string]bool) // by node
	reportedCopy := make(map[string]bool)
	for _, d := range e.Directories() {
		if problem := d.Encryption.KeyFileProblem; problem != "" && !reportedKeyFile[d.Node] {
			reportedKeyFile[d.Node] = true
			e.add(MasterKeyMissing, AtRisk, d.Node, fmt.Sprintf("The next start cannot unlock %s: %s.", noBackticks(d.String()), noBackticks(problem)),
				"On "+d.Node+", put the master key "+d.Encryption.Key+" back into its file before the next restart. If that key is gone, follow "+rescueSection+".")
		}
		if problem := d.Encryption.CopyProblem; problem != "" && !reportedCopy[d.Node] {
			reportedCopy[d.Node] = true
			e.add(KeyNotCopied, Healthy, d.Node, fmt.Sprintf("A copy of the key of %s is missing or outdated: %s.", noBackticks(d.String()), noBackticks(problem)),
				"On "+d.Node+", make that place writable for the user of the daemon, as with `install -d -o dfs -g dfs DIRECTORY`.")
		}
	}
}

// encryption reports plain directories, and master keys on the disk that they protect. It is silent about a cluster
// in which nobody uses a master key.
func (e *evaluator) encryption() {
	dirs := e.Directories()
	hasMasterKey := func(d Directory) bool { return d.Encryption.HasMasterKey || d.Encryption.Key != "" }
	clusterEncrypts := slices.ContainsFunc(dirs, hasMasterKey)
	var plain, exposed []string
	for _, d := range dirs {
		if d.Encryption.Method == Plain && clusterEncrypts {
			plain = append(plain, d.String())
		}
		if d.Encryption.KeyOnSameDisk && !slices.Contains(exposed, d.Node) {
			exposed = append(exposed, d.Node)
		}
	}
	if len(plain) > 0 {
		e.add(DirectoryPlain, Healthy, "", fmt.Sprintf("%s not encrypted: %s.", counted(len(plain), "directory is", "directories are"), listed(plain)),
			"Copy each plain directory into an encrypted one, as docs/encryption.md describes; `dfs admin encryption status` lists them.")
	}
	if len(exposed) > 0 {
		e.add(KeyExposed, Healthy, "", fmt.Sprintf("The master key of %s is on the same disk as a directory that it protects, so whoever gets that disk can read it.", listed(exposed)),
			"Keep the key file on another disk, or fetch it from a key server at boot, as docs/encryption.md describes.")
	}
}
