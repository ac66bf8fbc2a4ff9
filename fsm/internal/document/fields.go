package document

import (
	"strconv"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Each function here writes or reads one field of a record or a header, depending on the direction of the
// Coder. The functions whose names begin with Some, and those that say so, write nothing for a zero value.

type integer interface {
	~int | ~int32 | ~int64 | ~uint8 | ~uint16 | ~uint32 | ~uint64
}

// IDDigits is how long the text of an ID is.
const IDDigits = 16

// Number is a number from 0 to limit.
func Number[T integer](x *Coder, name string, v *T, limit uint64) {
	if !x.reads {
		x.text = appendNumber(x.before(name), *v)
	} else if x.at(name) {
		*v = T(x.uint(limit))
		x.read()
	}
}

// SomeNumber is a Number that is left out when it is 0.
func SomeNumber[T integer](x *Coder, name string, v *T, limit uint64) {
	if x.reads || *v != 0 {
		Number(x, name, v, limit)
	}
}

// Positive is a number from 1 to limit, which may be missing.
func Positive[T integer](x *Coder, name string, v *T, limit uint64) {
	if !x.reads {
		SomeNumber(x, name, v, limit)
	} else if x.at(name) {
		*v = positive[T](x, limit)
		x.read()
	}
}

func positive[T integer](x *Coder, limit uint64) T {
	v := x.uint(limit)
	if v == 0 && x.err == nil {
		x.failf("a zero where a number from 1 on was expected")
	}
	return T(v)
}

// Int is any number.
func Int(x *Coder, name string, v *int64) {
	if !x.reads {
		x.text = appendNumber(x.before(name), *v)
	} else if x.at(name) {
		*v = x.int()
		x.read()
	}
}

// SomeInt is an Int that is left out when it is 0.
func SomeInt(x *Coder, name string, v *int64) {
	if x.reads || *v != 0 {
		Int(x, name, v)
	}
}

// Bool is true or false.
func Bool(x *Coder, name string, v *bool) {
	if !x.reads {
		x.text = strconv.AppendBool(x.before(name), *v)
	} else if x.at(name) {
		*v = x.bool()
		x.read()
	}
}

// SomeBool is a Bool that is left out when it is false.
func SomeBool(x *Coder, name string, v *bool) {
	if x.reads || *v {
		Bool(x, name, v)
	}
}

// Hex is a number as a string of so many hexadecimal digits.
func Hex[T ~uint32 | ~uint64](x *Coder, name string, v *T, digits int) {
	if !x.reads {
		x.text = appendHex(x.before(name), uint64(*v), digits)
	} else if x.at(name) {
		*v = T(x.hex(digits))
		x.read()
	}
}

// ID is a Hex of IDDigits digits that is not zero, and may be missing.
func ID[T ~uint64](x *Coder, name string, v *T) {
	if !x.reads {
		SomeHex(x, name, v, IDDigits)
	} else if x.at(name) {
		*v = T(x.id())
		x.read()
	}
}

func (x *Coder) id() uint64 {
	v := x.hex(IDDigits)
	if v == 0 && x.err == nil {
		x.failf("an ID of zero")
	}
	return v
}

// Text is a string.
func Text[T ~string](x *Coder, name string, v *T) {
	if !x.reads {
		x.text = appendText(x.before(name), string(*v))
	} else if x.at(name) {
		*v = T(x.string())
		x.read()
	}
}

// SomeText is a Text that is left out when it is empty.
func SomeText[T ~string](x *Coder, name string, v *T) {
	if x.reads || *v != "" {
		Text(x, name, v)
	}
}

// Word is one of some words. When none of them is read, *v becomes "".
func Word(x *Coder, name string, v *string, words ...string) {
	if !x.reads {
		x.text = appendText(x.before(name), *v)
	} else if x.at(name) {
		word := x.reader.text()
		*v = ""
		for _, known := range words {
			if string(word) == known {
				*v = known
			}
		}
		x.read()
	}
}

// IDs is a list of IDs that are not zero. It is left out when it is empty. What is read takes the
// place of what was in *v.
func IDs[T ~uint64](x *Coder, name string, v *[]T) {
	switch {
	case x.reads && x.at(name):
		*v = (*v)[:0]
		x.list(func() { *v = append(*v, T(x.id())) })
		x.read()
	case !x.reads && len(*v) > 0:
		text := append(x.before(name), '[')
		for _, id := range *v {
			text = append(appendHex(text, uint64(id), IDDigits), ',')
		}
		text[len(text)-1] = ']' // in place of the last comma
		x.text = text
	}
}

// Numbers is a list of numbers from 1 to limit. What is read takes the place of what was in
// *v.
func Numbers[T integer](x *Coder, name string, v *[]T, limit uint64) {
	if !x.reads {
		text := append(x.before(name), '[')
		for i, n := range *v {
			if i > 0 {
				text = append(text, ',')
			}
			text = appendNumber(text, n)
		}
		x.text = append(text, ']')
	} else if x.at(name) {
		*v = (*v)[:0]
		x.list(func() { *v = append(*v, positive[T](x, limit)) })
		x.read()
	}
}

// SomeNumbers is Numbers that are left out when there is none.
func SomeNumbers[T integer](x *Coder, name string, v *[]T, limit uint64) {
	if x.reads || len(*v) > 0 {
		Numbers(x, name, v, limit)
	}
}

// List is a list of records, which code writes and reads. It is left out when it is empty.
func List[T any](x *Coder, name string, v *[]T, code func(*T, *Coder)) {
	if x.reads && !x.at(name) || !x.reads && len(*v) == 0 {
		return
	}
	if x.reads {
		around := x.record
		*v = nil
		x.list(func() {
			if len(*v) == maxListEntries { // an entry of three bytes may take a hundred in memory
				x.failf("a list of more than %d entries", maxListEntries)
				return
			}
			x.record = record{}
			*v = append(*v, *new(T))
			code(&(*v)[len(*v)-1], x)
		})
		x.record = around
		x.read()
		return
	}
	x.text = append(x.before(name), '[')
	around, inside := x.record, x.inside
	x.inside = false // these records do not stand on lines of their own
	for i := range *v {
		x.record = record{}
		code(&(*v)[i], x)
		x.text = append(x.text, ',')
	}
	x.text[len(x.text)-1] = ']' // in place of the last comma
	x.record, x.inside = around, inside
}

// SomeHex is a Hex that is left out when it is 0.
func SomeHex[T ~uint32 | ~uint64](x *Coder, name string, v *T, digits int) {
	if x.reads || *v != 0 {
		Hex(x, name, v, digits)
	}
}

// SHA256 is a digest. It is left out when it is zero.
func SHA256(x *Coder, name string, v *dfs.SHA256) {
	switch {
	case !x.reads && !v.IsZero():
		SomeText(x, name, new(v.String()))
	case x.reads && x.at(name):
		if err := v.UnmarshalText([]byte(x.string())); err != nil {
			x.fail(err)
		}
		x.read()
	}
}

// Path is a valid path. It is left out when it is the zero Path.
func Path(x *Coder, name string, v *dfs.Path) {
	if !x.reads {
		SomeText(x, name, new(v.String()))
	} else if x.at(name) {
		var err error
		if *v, err = dfs.ParsePath(x.string()); err != nil {
			x.fail(err)
		}
		x.read()
	}
}
