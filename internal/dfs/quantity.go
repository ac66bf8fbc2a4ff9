package dfs

import (
	"math/big"
	"strings"
	"unicode"
)

// maxQuantity is the most bytes that a size or a duration may be written with.
const maxQuantity = 100

// CutQuantity reads a decimal number and the unit after it, like "1.5 GiB", from the start of text.
// The unit may be empty. The number is nil if there is none.
func CutQuantity(text string) (number *big.Rat, unit, rest string) {
	if len(text) > maxQuantity {
		return nil, "", ""
	}
	afterNumber := strings.TrimLeft(text, "0123456789.")
	number, _ = new(big.Rat).SetString(strings.TrimSuffix(text, afterNumber))
	fromUnit := strings.TrimLeftFunc(afterNumber, unicode.IsSpace)
	afterUnit := strings.TrimLeftFunc(fromUnit, unicode.IsLetter)
	unit = strings.TrimSuffix(fromUnit, afterUnit)
	return number, unit, strings.TrimLeftFunc(afterUnit, unicode.IsSpace)
}

// Scale returns number times unit, rounded up. So a small fraction never becomes 0, which often means "no limit".
func Scale(number *big.Rat, unit int64) *big.Int {
	product := new(big.Int).Mul(number.Num(), big.NewInt(unit))
	quotient, remainder := product.QuoRem(product, number.Denom(), new(big.Int))
	roundUp := big.NewInt(int64(remainder.Sign())) // 1 if there is a remainder
	return quotient.Add(quotient, roundUp)
}

// maxSize leaves room to add an offset to a size.
const maxSize = 1 << 62

// ParseSize reads a number of bytes: 4194304, 512k, 1.5G, 2TiB, "4.0 MiB", 10GB. As in GNU
// coreutils, K and KiB are 1024 bytes and KB is 1000; likewise M, G, T, P and E. Case does not
// matter. A leading + means nothing here. Errors: Invalid.
func ParseSize(text string) (int64, error) {
	trimmed := strings.TrimPrefix(strings.TrimSpace(text), "+")
	number, name, rest := CutQuantity(trimmed)
	unit := sizeUnit(strings.ToLower(name))
	wellFormed := number != nil && unit != 0 && rest == ""
	if !wellFormed || (unit == 1 && !number.IsInt()) { // there are no fractions of a byte
		return 0, Errorf(Invalid, "%.40q is not a size: write it like 4MiB, 1.5G, 10GB or 1048576", text)
	}
	bytes := Scale(number, unit)
	if !bytes.IsInt64() || bytes.Int64() > maxSize {
		return 0, Errorf(Invalid, "%.40q is too large: the largest size is 4EiB", text)
	}
	return bytes.Int64(), nil
}

// sizeUnit returns the bytes of a unit in lower case, 0 for an unknown one.
func sizeUnit(name string) int64 {
	if name == "" || name == "b" || name == "byte" || name == "bytes" {
		return 1
	}
	binary, decimal := int64(1), int64(1)
	for _, prefix := range []string{"k", "m", "g", "t", "p", "e"} {
		binary, decimal = binary*1024, decimal*1000
		switch name {
		case prefix, prefix + "i", prefix + "ib":
			return binary
		case prefix + "b":
			return decimal
		}
	}
	return 0
}
