//go:build !linux

package encryption

import "os"

// Only Linux has fscrypt and dm-crypt.

func getPolicy(*os.File) (policy, error)        { return policy{}, errNoFscrypt }
func addKey(*os.File, []byte) (string, error)   { return "", errNoFscrypt }
func setPolicy(*os.File, string) error          { return errNoFscrypt }
func getAttribute(*os.File) ([]byte, error)     { return nil, errNoFscrypt }
func setAttribute(*os.File, []byte, bool) error { return errNoFscrypt }
func isInMemory(*os.File) bool                  { return false }
func isRoot(*os.File) bool                      { return false }
func devicesOf(*os.File) []string               { return nil }
