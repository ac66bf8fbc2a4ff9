// This file serves clusters at feature level 5, that of release 0.5.0, which take no calls on
// behalf of a key.

package gateway

// formsOf is signersOf for those: the gateway learns the key's own text, and logs in with it.
func (g *Gate) formsOf(name string) (all []Signer, _ error) {
	text, err := g.KeyOf(name)
	for form := 0; err == nil && form < g.KeyForms(); form++ {
		all = append(all, Signer{Key: name, secret: g.KeyForm(text, form), login: g.KeyForm(text, 0)}) // an old form trusts an old CA
	}
	return withShortSecret(all), err
}
