package protocol

import (
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// DecodeJSON reads one JSON value of at most limit bytes into v, as Decode does.
func DecodeJSON(body io.Reader, limit int64, strict bool, v any) error {
	limited := &io.LimitedReader{R: body, N: limit + 1}
	content, err := io.ReadAll(limited)
	if limited.N <= 0 {
		return dfs.Errorf(dfs.TooLarge, "the body is longer than %d bytes", limit)
	}
	if err != nil {
		if _, ok := errors.AsType[*dfs.Error](err); ok {
			return err
		}
		return dfs.Errorf(dfs.Invalid, "the body could not be read to its end: %w", err)
	}
	return Decode(content, strict, v)
}

// Decode is the one place where JSON of others becomes a value. What it accepts
// has one meaning: it is one value in valid UTF-8, each name is there once,
// in whatever case, nothing that the type of v says is required is missing or
// null, lists have no null and no more elements than the type allows, and numbers
// fit. All that is seen before anything is made of it. When strict, names
// that are not known and null for what is not nullable are refused, else they are
// passed over: between daemons, and in responses, a later version may say more.
func Decode(content []byte, strict bool, v any) error {
	if !utf8.Valid(content) {
		return dfs.Errorf(dfs.Invalid, "the body is not valid UTF-8")
	}
	s := scanner{data: content, strict: strict}
	if err := s.document(shapeOf(reflect.TypeOf(v))); err != nil {
		return err
	}
	if err := json.Unmarshal(content, v); err != nil {
		return describeJSON(err)
	}
	return nil
}

func describeJSON(err error) error {
	var coded *dfs.Error
	var wrongType *json.UnmarshalTypeError
	switch {
	case errors.As(err, &coded):
		return err
	case errors.As(err, &wrongType) && wrongType.Field == "":
		return dfs.Errorf(dfs.Invalid, "the body cannot be a JSON %.40s", wrongType.Value)
	case errors.As(err, &wrongType):
		return dfs.Errorf(dfs.Invalid, "field %.80q cannot be a JSON %.40s", wrongType.Field, wrongType.Value)
	}
	return dfs.Errorf(dfs.Invalid, "the body is not the JSON that is needed: %.200s", err)
}
