package clusterconfig

// Flag is the flag of a setting, for the packages flag and pflag.
type Flag struct {
	Key   *Key
	value string // canonical
}

// Flag returns a flag that has the default.
func (k *Key) Flag() *Flag { return &Flag{Key: k, value: k.Default} }

// Set takes what Key.Validate accepts.
func (f *Flag) Set(text string) (err error) {
	f.value, err = f.Key.Validate(text)
	return err
}

// String returns the canonical value.
func (f *Flag) String() string { return f.value }

// Type returns the placeholder for the value in the help, such as "duration".
func (f *Flag) Type() string { return string(f.Key.kind) }

// IsBoolFlag tells whether the flag may stand without a value.
func (f *Flag) IsBoolFlag() bool { return f.Key.kind == boolean }
