package arguments

import (
	"math/big"
	"strings"
	"unicode"
)

// maxQuantity is the most bytes that a size or a duration may be written with.
const maxQuantity = 100

// cutQuantity reads a decimal number and the unit after it, like "1.5 GiB", from the start of text.
// The unit may be empty. The number is nil if there is none.
func cutQuantity(text string) (number *big.Rat, unit, rest string) {
	rest = strings.TrimLeft(text, "0123456789.")
	if len(text) > maxQuantity {
		return nil, "", ""
	}
	number, _ = new(big.Rat).SetString(text[:len(text)-len(rest)])
	text = strings.TrimLeftFunc(rest, unicode.IsSpace)
	rest = strings.TrimLeftFunc(text, unicode.IsLetter)
	return number, text[:len(text)-len(rest)], strings.TrimLeftFunc(rest, unicode.IsSpace)
}

// scale multiplies exactly, and rounds up, so that something never becomes 0, which often means
// "no limit".
func scale(number *big.Rat, unit int64) *big.Int {
	product := new(big.Int).Mul(number.Num(), big.NewInt(unit))
	product, remainder := product.QuoRem(product, number.Denom(), new(big.Int))
	return product.Add(product, big.NewInt(int64(remainder.Sign())))
}
