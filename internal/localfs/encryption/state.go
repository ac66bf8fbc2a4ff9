package encryption

// State is what fscrypt has done to a directory.
type State struct{ Encrypted, Locked bool }

// StateOf looks at a directory, and changes nothing.
func StateOf(dir string) (State, error) {
	d, err := openExactly(resolve(dir))
	if err != nil {
		return State{}, err
	}
	defer d.close()
	return State{Encrypted: d.encrypted, Locked: d.locked}, nil
}

// Protects tells whether what is written into a directory is encrypted at rest, by fscrypt or dm-crypt.
func Protects(dir string) bool {
	d, err := openDirectory(dir)
	if err != nil {
		return false
	}
	defer d.close()
	return d.encrypted || systemSysfs().DMCrypt(devicesOf(d.File)...) == Encrypted
}
