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
