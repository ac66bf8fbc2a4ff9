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
		x.out = appendNumber(x.beginField(name), *v)
	} else if x.enterField(name) {
		*v = T(x.uint(limit))
		x.endField()
	}
}

// SomeNumber is a Number that is left out when it is 0.
func SomeNumber[T integer](x *Coder, name string, v *T, limit uint64) {
	if x.reads || *v != 0 {
		Number(x, name, v, limit)
	}
}

// Positive is a number from 1 to limit. It is left out when it is 0, and a 0 in the document is a fault.
func Positive[T integer](x *Coder, name string, v *T, limit uint64) {
	if !x.reads {
		SomeNumber(x, name, v, limit)
	} else if x.enterField(name) {
		*v = positive[T](x, limit)
		x.endField()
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
		x.out = appendNumber(x.beginField(name), *v)
	} else if x.enterField(name) {
		*v = x.int()
		x.endField()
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
		x.out = strconv.AppendBool(x.beginField(name), *v)
	} else if x.enterField(name) {
		*v = x.bool()
		x.endField()
	}
}

// SomeBool is a Bool that is left out when it is false.
func SomeBool(x *Coder, name string, v *bool) {
	if x.reads || *v {
		Bool(x, name, v)
	}
}

// Hex is a number, spelt as a string of exactly the given number of hexadecimal digits.
func Hex[T ~uint32 | ~uint64](x *Coder, name string, v *T, digits int) {
	if !x.reads {
		x.out = appendHex(x.beginField(name), uint64(*v), digits)
	} else if x.enterField(name) {
		*v = T(x.hex(digits))
		x.endField()
	}
}

// ID is a Hex of IDDigits digits. It is left out when it is 0, and a 0 in the document is a fault.
func ID[T ~uint64](x *Coder, name string, v *T) {
	if !x.reads {
		SomeHex(x, name, v, IDDigits)
	} else if x.enterField(name) {
		*v = T(x.id())
		x.endField()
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
		x.out = appendText(x.beginField(name), string(*v))
	} else if x.enterField(name) {
		*v = T(x.string())
		x.endField()
	}
}

// SomeText is a Text that is left out when it is empty.
func SomeText[T ~string](x *Coder, name string, v *T) {
	if x.reads || *v != "" {
		Text(x, name, v)
	}
}

// Word is a string that should be one of words. Reading it allocates nothing. Any other string is read as "".
func Word(x *Coder, name string, v *string, words ...string) {
	if !x.reads {
		x.out = appendText(x.beginField(name), *v)
	} else if x.enterField(name) {
		word := x.text()
		*v = ""
		for _, known := range words {
			if string(word) == known {
				*v = known
			}
		}
		x.endField()
	}
}

// IDs is a list of IDs that are not zero. It is left out when it is empty. Reading reuses the array of *v.
func IDs[T ~uint64](x *Coder, name string, v *[]T) {
	switch {
	case x.reads && x.enterField(name):
		*v = (*v)[:0]
		x.list(func() { *v = append(*v, T(x.id())) })
		x.endField()
	case !x.reads && len(*v) > 0:
		text := append(x.beginField(name), '[')
		for _, id := range *v {
			text = append(appendHex(text, uint64(id), IDDigits), ',')
		}
		text[len(text)-1] = ']' // in place of the last comma
		x.out = text
	}
}

// Numbers is a list of numbers from 1 to limit. Reading reuses the array of *v.
func Numbers[T integer](x *Coder, name string, v *[]T, limit uint64) {
	if !x.reads {
		text := append(x.beginField(name), '[')
		for i, n := range *v {
			if i > 0 {
				text = append(text, ',')
			}
			text = appendNumber(text, n)
		}
		x.out = append(text, ']')
	} else if x.enterField(name) {
		*v = (*v)[:0]
		x.list(func() { *v = append(*v, positive[T](x, limit)) })
		x.endField()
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
	switch {
	case x.reads && x.enterField(name):
		readList(x, v, code)
		x.endField()
	case !x.reads && len(*v) > 0:
		x.out = x.beginField(name)
		writeList(x, *v, code)
	}
}

func readList[T any](x *Coder, v *[]T, code func(*T, *Coder)) {
	outer := x.record // the position in the record that contains the list
	*v = nil
	x.list(func() {
		if len(*v) == maxListEntries { // an entry of three bytes may take a hundred in memory
			x.failf("a list of more than %d entries", maxListEntries)
			return
		}
		x.record = record{}
		var entry T
		*v = append(*v, entry)
		code(&(*v)[len(*v)-1], x)
	})
	x.record = outer
}

// writeList writes a list that is not empty.
func writeList[T any](x *Coder, entries []T, code func(*T, *Coder)) {
	outer, ownLines := x.record, x.ownLines
	x.ownLines = false // the entries stay on the line of the record that contains the list
	x.out = append(x.out, '[')
	for i := range entries {
		x.record = record{}
		code(&entries[i], x)
		x.out = append(x.out, ',')
	}
	x.out[len(x.out)-1] = ']' // in place of the last comma
	x.record, x.ownLines = outer, ownLines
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
	case x.reads && x.enterField(name):
		if err := v.UnmarshalText([]byte(x.string())); err != nil {
			x.fail(err)
		}
		x.endField()
	}
}

// Path is a valid path. It is left out when it is the zero Path.
func Path(x *Coder, name string, v *dfs.Path) {
	if !x.reads {
		SomeText(x, name, new(v.String()))
	} else if x.enterField(name) {
		var err error
		if *v, err = dfs.ParsePath(x.string()); err != nil {
			x.fail(err)
		}
		x.endField()
	}
}
